// A program for start.long.deno-release.test.ts: the real entry point, with a clock that throws during the start.
performance.now = () => {
  throw new Error("injected defect")
}
await import("../../src/main.ts")
