// An application of nats.js for `weir drill apps`. It prints a line of JSON for each message, error and change of server, and ends when its
// input is closed. Its arguments have one of these forms, with times in milliseconds that appsworkers.go and appsnatsjs.go explain:
//
//   URLS work STREAM CONSUMER jobTime jobCatchUp
//   URLS read STREAM readerPatience
//   URLS list BUCKET readerPatience appPause listedKeys
//   URLS watch BUCKET readerPatience appPause KEY
"use strict";
const { setTimeout: sleep } = require("node:timers/promises");
const { connect } = require("@nats-io/transport-node");
const { jetstream } = require("@nats-io/jetstream");

const [urls, role, stream, ...options] = process.argv.slice(1);
const report = (event) => console.log(JSON.stringify(event));
process.stdin.on("end", () => process.exit()).resume();

let reconnects = 0;

async function reportServers(nc) {
  report({ server: nc.info.server_name });
  for await (const status of nc.status()) {
    if (status.type !== "reconnect") continue;
    reconnects++;
    report({ server: nc.info.server_name });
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

// repeat runs an operation again and again, and reports each outcome. It calls afterFailure if the operation fails or takes too long.
async function repeat(patience, pause, operation, afterFailure = () => {}) {
  for (let sequence = 1; ; sequence++) {
    const timeout = sleep(patience).then(() => Promise.reject(new Error(`no result for ${patience} ms`)));
    try {
      await Promise.race([operation(), timeout]);
      report({ sequence });
    } catch (error) {
      report({ error: String(error) });
      afterFailure();
    }
    await sleep(pause);
  }
}

// Only the roles that read a bucket need this package.
const openBucket = (nc) => new (require("@nats-io/kv").Kvm)(nc).open(stream);

async function list(nc, patience, pause, count) {
  const bucket = await openBucket(nc);
  await repeat(patience, pause, async () => {
    const keys = await bucket.keys();
    const distinct = new Set();
    for await (const key of keys) distinct.add(key);
    keys._data?.delete().catch(() => {}); // The library would leave each consumer for five minutes.
    if (distinct.size < count) throw new Error("the list lacks keys");
  });
}

// watch writes its key only when the watcher has the previous value, so that no later put makes up for a lost delivery.
async function watch(nc, patience, pause, key) {
  const bucket = await openBucket(nc);
  let watcher;
  const putAndSee = async () => {
    // As the manual advises, a client that has reconnected begins a new watcher.
    if (watcher?.reconnects !== reconnects) {
      stop();
      watcher = { reconnects, entries: await bucket.watch({ key }) };
      watcher.iterator = watcher.entries[Symbol.asyncIterator]();
    }
    const { iterator } = watcher;
    const revision = await bucket.put(key, "");
    for (let seen = 0; seen < revision; ) {
      const { value, done } = await iterator.next();
      if (done) throw new Error("the watcher has ended");
      seen = value.revision;
    }
  };
  const stop = () => {
    watcher?.entries.stop();
    watcher = undefined;
  };
  await repeat(patience, pause, putAndSee, stop);
}

async function main() {
  const nc = await connect({ servers: urls.split(","), noRandomize: true, ignoreClusterUpdates: true });
  reportServers(nc);
  if (role === "read") await read(jetstream(nc), Number(options[0]));
  else if (role === "list") await list(nc, ...options.map(Number));
  else if (role === "watch") await watch(nc, Number(options[0]), Number(options[1]), options[2]);
  else await work(jetstream(nc), options[0], Number(options[1]), Number(options[2]));
}

main().catch((error) => report({ error: String(error) }));
