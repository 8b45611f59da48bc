// The test of the worker. It knows nothing of faults: it sends orders, waits until they are processed, and checks the total.
//
//     weir test --service 'node worker.ts' -- node test.ts
import { setTimeout as sleep } from "node:timers/promises";
import { js, manager, nc, totals, type Order } from "./shop.ts";

for (const amount of [10, 20, 30]) {
  await js.publish("orders", JSON.stringify({ customer: "ann", amount } satisfies Order));
}

// A fault delays the worker, so the test sets no deadline. weir test ends a run that hangs.
while (true) {
  const info = await manager.consumers.info("ORDERS", "totals");
  if (info.num_pending === 0 && info.num_ack_pending === 0) break;
  await sleep(100);
}

const total = (await totals.get("ann"))?.string();
if (total !== "60") {
  console.error(`the total is ${total}, but the orders add up to 60`);
  process.exitCode = 1;
}
await nc.close();
