// Bun's module for calls of system libraries. An import would fail on other runtimes.

const isFfi = (module: object | undefined): module is typeof import("bun:ffi") =>
  module !== undefined && "dlopen" in module

/** Returns undefined on other runtimes. */
export const bunFfi = (): typeof import("bun:ffi") | undefined => {
  const module = process.versions["bun"] === undefined ? undefined : process.getBuiltinModule("bun:ffi")
  return isFfi(module) ? module : undefined
}
