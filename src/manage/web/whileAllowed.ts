// Ends a streamed response when its principal has lost the right to it: the key was deleted or has expired, the
// password has changed, or the principal is banned.
// A stream goes on only if a check confirms its principal. While a check is pending, nothing is sent.

/** The interval between two checks of the credentials, in ms. The manual promises an end within 5 s. */
export const checkMillis = 4_000

/** A response that is not streamed is returned unchanged. */
export const whileAllowed = (
  response: Response,
  isAllowed: () => Promise<boolean>,
  everyMillis = checkMillis
): Response => {
  if (response.headers.get("transfer-encoding") !== "chunked") return response
  const { body, headers, status } = response
  if (body === null) return response
  const ending = new AbortController()
  let checking: Promise<void> | undefined
  const checked = (isStill: boolean): void => {
    checking = undefined
    if (!isStill) ending.abort()
  }
  const timer = setInterval(() => {
    checking ??= isAllowed().then(checked, () => checked(false))
  }, everyMillis)
  const over = () => clearInterval(timer)
  ending.signal.addEventListener("abort", over)
  const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>({
    transform: async (chunk, controller) => {
      await checking
      if (!ending.signal.aborted) controller.enqueue(chunk)
    }
  })
  void body.pipeTo(writable, { signal: ending.signal }).then(over, over)
  return new Response(readable, { status, headers })
}
