// The worker behind the page: the simulator itself, compiled to WebAssembly. It posts {} once it has loaded. From then on it answers each
// {name, args} with {json} or {error}, and posts {events} while a run is under way. After {error, broken} it is of no more use.

importScripts("wasm_exec.js");

const fail = error => postMessage({ error: error.message, broken: true });

(async () => {
  const go = new Go();
  const packed = await fetch("simulator.bin");
  if (!packed.ok) throw new Error(`simulator.bin: ${packed.status} ${packed.statusText}`);
  const code = new Response(packed.body.pipeThrough(new DecompressionStream("gzip")), { headers: { "Content-Type": "application/wasm" } });
  const { instance } = await WebAssembly.instantiateStreaming(code, go.importObject);
  go.run(instance);
  postMessage({});
})().catch(fail);

onmessage = ({ data: { name, args } }) => {
  try {
    const answer = self[name](...args);
    if (!answer) throw new Error("the simulator has stopped, probably for lack of memory");
    postMessage(answer);
  } catch (error) {
    fail(error);
  }
};
