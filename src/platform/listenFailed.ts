// Turns errors of a failed listen into the same reasons and texts on both runtimes.
import { errorCode, errorMessage } from "../std/errors.ts"
import { ListenFailed, type ListenFailure, type TcpListenOptions } from "./Tcp.ts"

const notAvailable: [ListenFailure, string] = ["AddressNotAvailable", "no interface of this machine has the address"]

const nameUnknown: [ListenFailure, string] = [
  "AddressNotAvailable",
  "this is not an IP address, and no host of this name is known"
]

const reasons: Readonly<Record<string, [ListenFailure, string]>> = {
  EADDRINUSE: ["AddressInUse", "the address is in use"],
  EACCES: ["PermissionDenied", "permission denied"],
  EPERM: ["PermissionDenied", "permission denied"],
  ENOENT: ["Other", "there is no such directory"],
  EADDRNOTAVAIL: notAvailable,
  // Deno reports EADDRNOTAVAIL as EINVAL.
  EINVAL: notAvailable,
  ENOTFOUND: nameUnknown,
  EAI_AGAIN: nameUnknown
}

export const listenFailed = (options: TcpListenOptions, error: unknown): ListenFailed => {
  const code = errorCode(error)
  const message = errorMessage(error)
  // Bun reports an unknown host name with this message and without a code.
  const unknown = code === "" && message === `Failed to listen at ${options.address}`
  const [reason, detail] = (unknown ? nameUnknown : reasons[code]) ?? ["Other", message]
  return new ListenFailed({ reason, detail, address: options.address, port: options.port })
}
