// The connection, the stream, the consumer and the bucket that the worker and its test share.
import { AckPolicy, jetstream, jetstreamManager } from "@nats-io/jetstream";
import { Kvm } from "@nats-io/kv";
import { connect, nanos } from "@nats-io/transport-node";

export type Order = { customer: string; amount: number };

export const nc = await connect({ servers: (process.env.NATS_URL ?? "localhost:4222").split(",") });
export const js = jetstream(nc);
export const manager = await jetstreamManager(nc);

// Creating something again with the same configuration changes nothing, so either program may start first.
await manager.streams.add({ name: "ORDERS", subjects: ["orders"] });
// A short ack wait lets a test see a redelivery soon.
await manager.consumers.add("ORDERS", { durable_name: "totals", ack_policy: AckPolicy.Explicit, ack_wait: nanos(2000) });
export const totals = await new Kvm(js).create("TOTALS");
