// Decodes a file with certificates, keys or CRLs to PEM, from each format of toPem.ts.
import { Result } from "effect"
import { InputError } from "../std/InputError.ts"
import { type CharsetError, decodeLossily, decodeText } from "./decodeText.ts"
import { binaryToPem, Locked, lockedKeyIn, textToPem } from "./toPem.ts"

/** Without the passphrase, or with a wrong one, the error has `isLocked`. */
export interface PemError extends CharsetError {
  readonly isLocked?: boolean
}

const asResult = (pem: string | InputError): Result.Result<string, PemError> =>
  pem instanceof InputError
    ? Result.fail({ line: 1, message: pem.reason, isLocked: pem instanceof Locked })
    : Result.succeed(pem)

/** The text outside of PEM blocks is a comment in any encoding, and the blocks themselves are ASCII. */
export const decodePem = (bytes: Uint8Array, passphrase?: string): Result.Result<string, PemError> => {
  const binary = binaryToPem(bytes, passphrase)
  if (binary !== undefined) return asResult(binary)
  const text = decodeLossily(bytes)
  const checked = text.includes("-----BEGIN ") ? Result.succeed(text) : decodeText(bytes)
  return Result.flatMap(checked, (valid) => asResult(textToPem(valid, passphrase)))
}

/** Like `decodePem`, for a file whose private key is needed. It may have certificates too. */
export const decodeKey = (bytes: Uint8Array, passphrase?: string): Result.Result<string, PemError> =>
  Result.flatMap(decodePem(bytes, passphrase), (text) => asResult(lockedKeyIn(text) ?? text))
