// Checks the headers of a request to a web service, and reads its response or its error.
import { messageWithCauses } from "../../std/errors.ts"

export type Header = readonly [name: string, value: string]

/** The runtimes quote a header that they refuse, and it may be a secret. */
export const isValidHeader = ([name, value]: Header): boolean =>
  /^[\w!#$%&'*+.^`|~-]+$/.test(name) && !/[\0\r\n\u0100-\uffff]/.test(value)

/** One line. It leaves out the login and the path of an address, which may have secrets and values. */
export const requestError = (error: unknown): string =>
  messageWithCauses(error).replace(/(https?:\/\/)(?:[^\s/?]*@)?([^\s/?]*)\S*/gi, "$1$2")

/** Retry-After has seconds or a date. */
export const retryAfter = (header: string | null): { readonly retryAfterMillis?: number } => {
  if (header === null) return {}
  const millis = /^\d+$/.test(header) ? Number(header) * 1000 : Date.parse(header) - Date.now()
  return Number.isFinite(millis) && millis > 0 ? { retryAfterMillis: millis } : {}
}

/** Secrets are hidden before the response is shortened, so none is cut in the middle. */
const longestRead = 16 * 1024

/** Reads only the first piece of the body, which may have any length. */
export const beginningOf = async ({ body }: Response): Promise<string> => {
  const reader = body?.getReader()
  const first = await reader?.read()
  await reader?.cancel()
  return new TextDecoder().decode(first?.value?.subarray(0, longestRead))
}
