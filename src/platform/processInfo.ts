// Information about this process and its user from the environment, to validate a data directory and its links. The
// threads of the store also load this file, so it has few imports.
import { existsSync } from "node:fs"
import type { ProcessInfo } from "./directoryOwner.ts"

/** Used by directoryOwner.ts to decide whether a data directory is safe. */
export const processInfo = (): ProcessInfo => {
  const sudoUser = Number(process.env["SUDO_UID"] || NaN)
  const containerFiles = ["/.dockerenv", "/run/.containerenv"]
  return {
    sudoUser: Number.isInteger(sudoUser) ? sudoUser : undefined,
    isContainer: process.pid === 1 || process.env["KUBERNETES_SERVICE_HOST"] !== undefined ||
      containerFiles.some(existsSync)
  }
}

/** The file with more CAs for the TLS clients of this process. "" if there is none. */
export const extraCaFile = (): string => process.env["NODE_EXTRA_CA_CERTS"] ?? ""
