'use strict';

// The official gRPC client for Node.js. Usage: suite.js HOST:PORT

const {
  Producer, PushConsumer, SimpleConsumer, ConsumeResult, LitePushConsumerImpl,
} = require('rocketmq-client-nodejs');
const { ask, runCase, check, waitFor, say, pause, failed } = require('../../node/cases');

const endpoints = process.argv[2];
const suffix = Date.now();
const topic = `V5Node${suffix}`;
const limitMs = 120_000;
// The client's own log would mix with the suite's lines.
const quiet = { info() {}, warn: console.error, error: console.error, debug() {} };
// What clients sign with, if the cluster has accounts.
const { RAFTMQ_ACCESS_KEY: accessKey, RAFTMQ_SECRET_KEY: accessSecret } = process.env;
const sessionCredentials = accessKey ? { accessKey, accessSecret } : undefined;
// The client's own 3 s are few on a machine that runs many tests at once.
const requestTimeout = 30_000;
const client = { endpoints, namespace: '', logger: quiet, sessionCredentials, requestTimeout };

async function startSimple(group, of, namespace = '') {
  const consumer = new SimpleConsumer({
    ...client, namespace, consumerGroup: group + suffix, subscriptions: new Map([[of, '*']]), awaitDuration: 5_000,
  });
  await consumer.startup();
  // Receives everything that is there.
  for (let earlier = [true]; earlier.length > 0;) {
    earlier = await consumer.receive(32, 10_000);
    await Promise.all(earlier.map(message => consumer.ack(message)));
  }
  return consumer;
}

async function receiveAll(consumer, wanted) {
  const received = [];
  const missing = new Set(wanted);
  const end = Date.now() + limitMs;
  while (missing.size > 0) {
    check(Date.now() < end, `${missing.size} messages did not come`);
    for (const message of await consumer.receive(32, 10_000)) {
      await consumer.ack(message);
      received.push(message);
      missing.delete(message.messageId);
    }
  }
  return received;
}

async function sendsAndReceives() {
  const consumer = await startSimple('All', topic);
  const sent = new Map();
  for (let number = 0; number < 40; number++) {
    const receipt = await producer.send({
      topic, tag: 'TagA', keys: [`key${number}`], body: Buffer.from(`body ${number}`),
      properties: new Map([['number', String(number)]]),
    });
    sent.set(receipt.messageId, number);
  }
  check(sent.size === 40, 'ids are unique');
  for (const message of await receiveAll(consumer, sent.keys())) {
    const number = sent.get(message.messageId);
    check(message.body.toString() === `body ${number}` && message.tag === 'TagA', message);
    check(message.keys.join() === `key${number}`, message.keys);
    check(message.properties.get('number') === String(number), message.properties);
  }
  await consumer.shutdown();
}

async function messagesOfAGroupStayInOrder() {
  const consumer = await startSimple('Fifo', `${topic}Fifo`);
  const sent = [];
  for (let number = 0; number < 20; number++) {
    const message = { topic: `${topic}Fifo`, messageGroup: 'one customer', body: Buffer.from(String(number)) };
    sent.push((await producer.send(message)).messageId);
  }
  const received = await receiveAll(consumer, sent);
  check(received.map(message => message.messageId).join() === sent.join(), 'the order of the sends');
  await consumer.shutdown();
}

async function pushConsumerRepeatsWhatFailed() {
  const attempts = new Map();
  const consumer = new PushConsumer({
    ...client,
    consumerGroup: `Push${suffix}`,
    subscriptions: new Map([[topic, '*']]),
    messageListener: {
      async consume(message) {
        const seen = attempts.get(message.messageId) ?? [];
        attempts.set(message.messageId, [...seen, message.deliveryAttempt]);
        return message.tag === 'Fails' && seen.length === 0 ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS;
      },
    },
  });
  await consumer.startup();
  while (attempts.size === 0) {
    await producer.send({ topic, body: Buffer.from('probe') });
    await pause(100);
  }
  const { messageId } = await producer.send({ topic, tag: 'Fails', body: Buffer.from('fails once') });
  await waitFor(limitMs, 'the second attempt', () => (attempts.get(messageId) ?? []).join() === '1,2');
  await consumer.shutdown();
}

// One message fails once. Those behind it in its message group wait for its second attempt.
async function pushConsumerKeepsTheOrder() {
  const consumerGroup = `InOrder${suffix}`;
  await ask(`ADMIN updateSubGroup -c RaftCluster -g ${consumerGroup} -o true`);
  const consumed = [];
  const consumer = new PushConsumer({
    ...client,
    consumerGroup,
    subscriptions: new Map([[`${topic}Fifo`, 'InOrder']]),
    messageListener: {
      async consume(message) {
        const body = message.body.toString();
        consumed.push(body);
        return body === '3' && consumed.indexOf('3') === consumed.length - 1
          ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS;
      },
    },
  });
  await consumer.startup();
  const send = body => producer.send({
    topic: `${topic}Fifo`, tag: 'InOrder', messageGroup: 'one customer', body: Buffer.from(body),
  });
  while (consumed.length === 0) {
    await send('probe');
    await pause(100);
  }
  for (let number = 0; number < 8; number++) {
    await send(String(number));
  }
  await waitFor(limitMs, 'all messages', () => consumed.includes('7'));
  const order = consumed.filter(body => body !== 'probe').join('');
  check(order === '012334567', order);
  await consumer.shutdown();
}

async function liteTopicsStayInOrder() {
  const consumerGroup = `Lite${suffix}`;
  await ask(`ADMIN updateSubGroup -c RaftCluster -g ${consumerGroup} -o true`);
  const consumed = [];
  const consumer = new LitePushConsumerImpl({
    ...client,
    consumerGroup,
    bindTopic: `${topic}Lite`,
    messageListener: {
      async consume(message) {
        consumed.push(`${message.liteTopic}${message.body}`);
        return ConsumeResult.SUCCESS;
      },
    },
  });
  await consumer.startup();
  await consumer.subscribeLite('a');
  const sender = new Producer({ ...client, topics: [`${topic}Lite`] });
  await sender.startup();
  for (let number = 0; number < 8; number++) {
    for (const liteTopic of ['a', 'unwanted']) {
      await sender.send({ topic: `${topic}Lite`, liteTopic, body: Buffer.from(String(number)) });
    }
  }
  await waitFor(limitMs, 'all messages', () => consumed.length >= 8);
  check(consumed.join() === 'a0,a1,a2,a3,a4,a5,a6,a7', consumed);
  await sender.shutdown();
  await consumer.shutdown();
}

// This client names its namespace only in the headers of a consumer's calls.
async function namespacesAreApart() {
  const namespace = 'bank';
  await ask(`CREATE-TOPIC ${namespace}%${topic} 4 NORMAL`);
  const consumer = await startSimple('Namespace', topic, namespace);
  const within = new Producer({ ...client, namespace, topics: [topic] });
  await within.startup();
  await producer.send({ topic, body: Buffer.from('outside') });
  const { messageId } = await within.send({ topic, body: Buffer.from('inside') });
  const bodies = (await receiveAll(consumer, [messageId])).map(message => message.body.toString());
  check(bodies.join() === 'inside', bodies);
  await within.shutdown();
  await consumer.shutdown();
}

// The reply to the client's settings comes while it still queries routes, and is not yet waiting for it.
async function producerWithManyTopicsStarts() {
  const topics = Array.from({ length: 12 }, (_, number) => `${topic}Many${number}`);
  for (const one of topics) {
    await ask(`CREATE-TOPIC ${one} 1 NORMAL`);
  }
  const many = new Producer({ ...client, topics });
  await Promise.race([many.startup(), pause(limitMs)]);
  check(many.isRunning(), 'the startup hangs');
  await many.send({ topic: topics[0], body: Buffer.from('x') });
  await many.shutdown();
}

async function wrongSecretIsRefused() {
  const credentials = { accessKey, accessSecret: 'wrong' };
  const stranger = new Producer({ ...client, sessionCredentials: credentials, topics: [topic] });
  const refused = async () => {
    await stranger.startup();
    return stranger.send({ topic, body: Buffer.from('x') });
  };
  const refusal = await refused().then(() => null, problem => problem);
  check(refusal, 'accepted');
  say(`INFO refusal=${String(refusal)} ${String(refusal.cause ?? '')}`.replace(/\n/g, ' '));
}

let producer;

async function main() {
  await ask(`CREATE-TOPIC ${topic} 4 NORMAL`);
  await ask(`CREATE-TOPIC ${topic}Fifo 4 FIFO`);
  await ask(`CREATE-TOPIC ${topic}Lite 4 LITE`);
  producer = new Producer({ ...client, topics: [topic, `${topic}Fifo`] });
  await producer.startup();
  await runCase('sends-and-receives', sendsAndReceives);
  await runCase('messages-of-a-group-stay-in-order', messagesOfAGroupStayInOrder);
  await runCase('push-consumer-repeats-what-failed', pushConsumerRepeatsWhatFailed);
  await runCase('push-consumer-keeps-the-order', pushConsumerKeepsTheOrder);
  await runCase('lite-topics-stay-in-order', liteTopicsStayInOrder);
  await runCase('namespaces-are-apart', namespacesAreApart);
  await runCase('producer-with-many-topics-starts', producerWithManyTopicsStarts);
  if (accessKey) {
    await runCase('wrong-secret-is-refused', wrongSecretIsRefused);
  }
  await runCase('the-producer-ends', () => producer.shutdown());
  process.exit(failed() === 0 ? 0 : 1);
}

main().catch(problem => {
  say(`FAIL set-up ${problem}`);
  process.exit(1);
});
