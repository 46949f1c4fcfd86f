// Ends a streamed answer when its caller has lost the right to it: the key was deleted or has expired, the password has
// changed, or the caller is banned.
/** The interval between two checks of the credentials, in ms. */
export const checkMillis = 5_000

/** An answer that is not streamed is returned unchanged. */
export const whileAllowed = (
  response: Response,
  isAllowed: () => Promise<boolean>,
  everyMillis = checkMillis
): Response => {
  const { body, headers, status } = response
  if (body === null || headers.get("transfer-encoding") !== "chunked") return response
  const ending = new AbortController()
  const timer = setInterval(() => {
    void isAllowed().then((isStill) => isStill ? undefined : ending.abort(), () => ending.abort())
  }, everyMillis)
  const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>()
  const over = () => clearInterval(timer)
  void body.pipeTo(writable, { signal: ending.signal }).then(over, over)
  return new Response(readable, { status, headers })
}
