// A sandboxed processor that adds a job. As a program, it adds one too.
const { Queue } = require("bullmq");
const options = require("./options.cjs");

module.exports = async ({ name, data }) => {
  const mails = new Queue("mails", data);
  await mails.add(name, {});
  await mails.close();
};
if (require.main === module) void module.exports({ name: "main", data: options }).then(() => console.log("added"));
