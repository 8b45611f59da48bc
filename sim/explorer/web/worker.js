// The worker behind the page: the simulator itself, compiled to WebAssembly. It answers {id, plan} with {id, recording} and
// {id, lesson} with {id, seed}, or either with {id, error}.

importScripts("wasm_exec.js");

const ready = (async () => {
  const go = new Go();
  const packed = await fetch("simulator.bin");
  if (!packed.ok) throw new Error(`simulator.bin: ${packed.status} ${packed.statusText}`);
  const code = new Response(packed.body.pipeThrough(new DecompressionStream("gzip")), { headers: { "Content-Type": "application/wasm" } });
  const { instance } = await WebAssembly.instantiateStreaming(code, go.importObject);
  go.run(instance);
})();

onmessage = async ({ data: { id, plan, lesson } }) => {
  try {
    await ready;
    const began = performance.now();
    postMessage({ id, ...(lesson ? lessonSeed(lesson) : runPlan(plan)), took: performance.now() - began });
  } catch (error) {
    postMessage({ id, error: String(error) });
  }
};
