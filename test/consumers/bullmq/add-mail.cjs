// A sandboxed processor that adds a job. It also adds one when it is run as a program.
const { Queue } = require("bullmq");
const options = require("./options.cjs");

module.exports = async ({ name, data }) => {
  const mails = new Queue("mails", data);
  await mails.add(name, {});
  await mails.close();
};
if (require.main === module) void module.exports({ name: "main", data: options }).then(() => console.log("added"));
