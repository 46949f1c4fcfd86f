// Turns the end of the main fiber into the exit code of the process. Used by main.ts.
import { Cause, Exit, Runtime } from "effect"

/**
 * A signal interrupts the main fiber. That is an orderly end: systemd and Docker would count the library's exit code
 * 130 as a failure.
 */
export const chooseExitCode: Runtime.Teardown = (exit, onExit) =>
  Exit.isFailure(exit) && Cause.hasInterruptsOnly(exit.cause) ? onExit(0) : Runtime.defaultTeardown(exit, onExit)
