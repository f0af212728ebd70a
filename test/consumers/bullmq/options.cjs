// The application's settings for Redis. Each run has a prefix of its own.
module.exports = {
  connection: { host: "127.0.0.1", port: Number(process.env.REDIS_PORT) },
  prefix: process.env.PREFIX,
};
