// A NestJS microservice and its client, with the defaults of the RabbitMQ transport. The argument is a port on
// loopback.

const assert = require("node:assert/strict");
const { ClientRMQ, ServerRMQ } = require("@nestjs/microservices");
const { lastValueFrom, timeout } = require("rxjs");

const LIMIT_MS = 60_000;

/** @returns {Promise<void>} */
async function main() {
  const options = { urls: [`amqp://127.0.0.1:${process.argv[2]}`], queue: "calls" };
  const [server, client] = [new ServerRMQ(options), new ClientRMQ(options)];
  server.addHandler("double", async (/** @type {number} */ number) => 2 * number);
  await new Promise((resolve) => server.listen(resolve));
  const answers = await Promise.all(
    [1, 2, 3].map((number) => lastValueFrom(client.send("double", number).pipe(timeout(LIMIT_MS)))),
  );
  assert.deepEqual(answers, [2, 4, 6]);
  await client.close();
  await server.close();
  console.log("PASS requests_are_answered_by_direct_reply_to");
}

main();
