// The responses that several parts of the site give. Errors have the same form as those of the management API.
export const errorResponse = (
  status: number,
  tag: string,
  message: string,
  headers: Readonly<Record<string, string>> = {}
): Response => Response.json({ _tag: tag, message }, { status, headers })

export const textResponse = (status: number, text: string, headers: Readonly<Record<string, string>> = {}): Response =>
  new Response(text, { status, headers: { "content-type": "text/plain; charset=utf-8", ...headers } })
