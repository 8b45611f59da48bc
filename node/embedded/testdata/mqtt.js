// Usage: node mqtt.js URL LEVEL CA_FILE. Prints "ok" if MQTT.js gets what it should from the server.
"use strict";
const assert = require("node:assert/strict");
const { on } = require("node:events");
const fs = require("node:fs");
const mqtt = require("mqtt");

const [url, level, ca] = process.argv.slice(2);
const five = level === "5";
const topic = (name) => `js${level}/${name}`;

// connect returns a client whose next() resolves to its next PUBLISH packet.
async function connect(name, options) {
  const client = mqtt.connect(url, {
    clientId: name + level, protocolVersion: Number(level), ca: fs.readFileSync(ca), reconnectPeriod: 0, ...options,
  });
  const messages = on(client, "message");
  client.next = async () => (await messages.next()).value[2];
  client.connack = (await on(client, "connect").next()).value[0];
  return client;
}

const show = (packet) => `${packet.topic}=${packet.payload} ${packet.qos} ${packet.retain}`;

async function main() {
  const durable = { clean: false, properties: five ? { sessionExpiryInterval: 60 } : undefined };
  const sender = await connect("sender", { will: { topic: topic("will"), payload: "gone", qos: 1 }, autoAssignTopicAlias: five });
  await sender.publishAsync(topic("state"), "kept", { qos: 1, retain: true });

  let receiver = await connect("receiver", durable);
  await receiver.subscribeAsync(topic("#"), { qos: 2 });
  assert.equal(show(await receiver.next()), `${topic("state")}=kept 1 true`);
  for (const qos of [0, 1, 2]) {
    await sender.publishAsync(topic("a b"), "m", { qos, properties: five ? { userProperties: { name: "value" } } : undefined });
    const packet = await receiver.next();
    assert.equal(show(packet), `${topic("a b")}=m ${qos} false`);
    assert.equal(packet.properties?.userProperties?.name, five ? "value" : undefined);
  }
  await receiver.endAsync();

  sender.stream.destroy();
  receiver = await connect("receiver", durable);
  assert.ok(receiver.connack.sessionPresent);
  assert.equal(show(await receiver.next()), `${topic("will")}=gone 1 false`);
  await receiver.endAsync();
  await sender.endAsync(true);
  console.log("ok");
}

main().catch((error) => {
  console.log(error);
  process.exit(1);
});
