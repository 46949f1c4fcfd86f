// Lets Bun's compiler wait while code runs that is needed only once. The compiler would take half of the CPU time of a
// start. Other runtimes have no such switch.

const setPolicy = (scale: number): void => {
  if (typeof Bun !== "undefined" && "setJITPolicy" in Bun.unsafe) Bun.unsafe.setJITPolicy(scale)
}

/** From now on a function has to run 50 times as often before it is compiled. */
export const deferCompiler = (): void => setPolicy(50)

export const resumeCompiler = (): void => setPolicy(1)
