// A worker of nats.js for `weir drill apps`. Its arguments are URLS STREAM CONSUMER, and then jobTime and jobCatchUp of appsworkers.go in
// milliseconds. It prints a line of JSON for each message, error and change of server, and ends when its input is closed.
"use strict";
const { setTimeout: sleep } = require("node:timers/promises");
const { connect } = require("@nats-io/transport-node");
const { jetstream } = require("@nats-io/jetstream");

const [urls, stream, name] = process.argv.slice(1);
const [jobTime, jobCatchUp] = process.argv.slice(4).map(Number);
const report = (event) => console.log(JSON.stringify(event));
process.stdin.on("end", () => process.exit()).resume();

async function reportServers(nc) {
  report({ server: nc.info.server_name });
  for await (const status of nc.status()) {
    if (status.type === "reconnect") report({ server: nc.info.server_name });
  }
}

// consume() throws no errors while it can go on, so these notices are all that an application learns of a failure.
async function reportErrors(messages) {
  const errors = ["heartbeats_missed", "no_responders", "consumer_deleted", "consumer_not_found", "stream_not_found", "exceeded_limits"];
  for await (const status of messages.status()) {
    if (errors.includes(status.type)) report({ error: status.type });
  }
}

async function work() {
  const nc = await connect({ servers: urls.split(","), noRandomize: true, ignoreClusterUpdates: true });
  reportServers(nc);
  const consumer = await jetstream(nc).consumers.get(stream, name);
  const messages = await consumer.consume();
  reportErrors(messages);

  let due = 0;
  for await (const m of messages) {
    report({ sequence: m.seq, deliveries: m.info.deliveryCount });
    const now = performance.now();
    due = Math.max(due, now - jobCatchUp) + jobTime;
    if (due > now) await sleep(due - now);
    m.ack();
  }
}

work().catch((error) => report({ error: String(error) }));
