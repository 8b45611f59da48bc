// An application of nats.js for `weir drill apps`. It prints a line of JSON for each message, error and change of server, and ends when its
// input is closed. Its arguments have one of two forms, with times in milliseconds that appsworkers.go and appsnatsjs.go explain:
//
//   URLS work STREAM CONSUMER jobTime jobCatchUp
//   URLS read STREAM readerPatience
"use strict";
const { setTimeout: sleep } = require("node:timers/promises");
const { connect } = require("@nats-io/transport-node");
const { jetstream } = require("@nats-io/jetstream");

const [urls, role, stream, ...options] = process.argv.slice(1);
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

async function work(js, name, jobTime, jobCatchUp) {
  const consumer = await js.consumers.get(stream, name);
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

async function read(js, patience) {
  let last = 0;
  const readUntilStalled = async () => {
    // Without a name, this is an ordered consumer.
    const consumer = await js.consumers.get(stream, { opt_start_seq: last + 1 });
    const messages = await consumer.consume();
    reportErrors(messages);

    const watchdog = setTimeout(() => messages.stop(new Error(`no message for ${patience} ms`)), patience);
    for await (const m of messages) {
      watchdog.refresh();
      last = m.seq;
      report({ sequence: m.seq, deliveries: m.info.deliveryCount });
    }
  };

  for (;;) {
    await readUntilStalled().catch((error) => report({ error: String(error) }));
    await sleep(100);
  }
}

async function main() {
  const nc = await connect({ servers: urls.split(","), noRandomize: true, ignoreClusterUpdates: true });
  reportServers(nc);
  if (role === "read") await read(jetstream(nc), Number(options[0]));
  else await work(jetstream(nc), options[0], Number(options[1]), Number(options[2]));
}

main().catch((error) => report({ error: String(error) }));
