// Makes the errors that the library gives to its host program. They are plain errors with a code, as those of Node.js
// are.
import type { BrokerError } from "./LibraryApi.ts"

export const brokerError = (
  code: BrokerError["code"],
  message: string,
  { cause, reasonCode }: { readonly cause?: unknown; readonly reasonCode?: number } = {}
): BrokerError =>
  Object.assign(
    new Error(message, cause === undefined ? {} : { cause }),
    { name: "BrokerError", code },
    reasonCode === undefined ? {} : { reasonCode }
  )

export const brokerClosed = (): BrokerError => brokerError("closed", "the broker is closed")
