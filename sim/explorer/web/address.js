// The address of a run, behind the "#". It names the run completely, so that a reload or a copied link shows the same run.
//
//   (nothing)                  the run that the site was written with, or else the start page
//   lessons                    the start page
//   NAME, NAME&rule=on         a lesson, without and with its rule
//   seed=SEED&servers=COUNT    the run of `weir sim --nodes COUNT --seed SEED`
//   ...&plan=PLAN              any of these runs after changes: the whole plan, compressed
//   ...&at=SECONDS&...         a moment of any of these runs; see moment.js
//
// In the program an address is {start}, {lesson, rule}, {seed, servers} or {}, with a plan if the run is changed.

const PACKED_PLAN_MAX = 500_000, PLAN_BYTES_MAX = 4_000_000;
const TOO_LARGE = "the plan is too large for an address; save it to a file, and run that with weir sim --replay";

// readAddress throws an error for the reader if the text is no address.
async function readAddress(text, lessons) {
  const { seed, servers, rule, plan, ...others } = Object.fromEntries(new URLSearchParams(text));
  const [name, extra] = Object.keys(others), lesson = lessons.find(l => l.name === name);
  if (name === "lessons") return { start: true };
  if (name !== undefined && !lesson) throw new Error(`there is no lesson ${quoted(name)}`);
  if (extra !== undefined) throw new Error(`there is no setting ${quoted(extra)}`);
  if (rule !== undefined && (!lesson || rule !== "on")) throw new Error("a rule is restored by rule=on, after the name of a lesson");
  if (lesson && (seed ?? servers) !== undefined) throw new Error("a lesson has its own seed and servers");

  const address = lesson ? { lesson, rule: rule === "on" } : {};
  if ((seed ?? servers) !== undefined) {
    if (!/^\d{1,20}$/.test(seed)) throw new Error("a seed is a whole number of at most 20 digits");
    if (!/^\d{1,3}$/.test(servers ?? "1")) throw new Error(`${quoted(servers)} is not a number of servers`);
    Object.assign(address, { seed: String(BigInt(seed)), servers: Number(servers ?? 1) });
  }
  return plan === undefined ? address : withPlan(address, await unpackPlan(plan));
}

// withPlan returns the address of a changed run. Only the plan can say whether a lesson still has its planted bug.
function withPlan(address, plan) {
  if (plan?.constructor !== Object) throw new Error("a plan is a JSON object");
  return { ...address, plan, rule: address.lesson && plan.plant !== address.lesson.plant };
}

// addressText writes an address without its plan.
function addressText({ start, lesson, rule, seed, servers }) {
  if (start) return "lessons";
  if (lesson) return rule ? `${lesson.name}&rule=on` : lesson.name;
  return seed === undefined ? "" : `seed=${seed}&servers=${servers}`;
}

async function addressTextWithPlan(address) {
  return [addressText(address), address.plan && `plan=${await packPlan(address.plan)}`].filter(Boolean).join("&");
}

async function packPlan(plan) {
  const json = new Blob([JSON.stringify(plan)]);
  const bytes = new Uint8Array(await new Response(json.stream().pipeThrough(new CompressionStream("gzip"))).arrayBuffer());
  const text = btoa(Array.from(bytes, byte => String.fromCharCode(byte)).join("")).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
  if (json.size > PLAN_BYTES_MAX || text.length > PACKED_PLAN_MAX) throw new Error(TOO_LARGE);
  return text;
}

async function unpackPlan(text) {
  if (text.length > PACKED_PLAN_MAX) throw new Error(TOO_LARGE);
  let size = 0;
  const bounded = new TransformStream({ transform(chunk, out) {
    size += chunk.length;
    if (size > PLAN_BYTES_MAX) out.error(); else out.enqueue(chunk);
  } });
  try {
    return readPlan(await new Response(unpacked(text.replaceAll("-", "+").replaceAll("_", "/")).pipeThrough(bounded)).text());
  } catch {
    throw new Error(size > PLAN_BYTES_MAX ? TOO_LARGE : "its plan is incomplete or damaged; copy the whole link again");
  }
}

const quoted = text => `“${text.length > 40 ? `${text.slice(0, 40)}…` : text}”`;
