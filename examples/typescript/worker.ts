// A worker that adds each order to its customer's total exactly once. Any number of copies may run. After an unexpected error it exits, and
// relies on being restarted.
import { JetStreamApiCodes, JetStreamApiError, type JsMsg } from "@nats-io/jetstream";
import { headers } from "@nats-io/transport-node";
import { js, totals, type Order } from "./shop.ts";

// Adds an order to its total. Returns false if another worker has changed the total meanwhile.
async function add(message: JsMsg): Promise<boolean> {
  const { customer, amount } = message.json<Order>();
  const entry = await totals.get(customer);
  const total = Number(entry?.string() ?? 0) + amount;

  // The bucket stores only one write for each order, however often the order is delivered.
  const once = headers();
  once.set("Weir-Once", (message as JsMsg & { reply: string }).reply);

  // The calls of a bucket take no headers, so this publishes to the subject of the key.
  try {
    await js.publish(`$KV.TOTALS.${customer}`, String(total), { headers: once, expect: { lastSubjectSequence: entry?.revision ?? 0 } });
    return true;
  } catch (error) {
    if (error instanceof JetStreamApiError && error.code === JetStreamApiCodes.StreamWrongLastSequence) return false;
    throw error;
  }
}

const consumer = await js.consumers.get("ORDERS", "totals");
for await (const message of await consumer.consume({ max_messages: 1 })) {
  if (await add(message)) message.ack();
  else message.nak();
}
