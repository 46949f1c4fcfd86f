// The responses that several parts of the site give. Errors have the same form as those of the management API.
export const errorResponse = (
  status: number,
  tag: string,
  message: string,
  headers: Readonly<Record<string, string>> = {}
): Response => Response.json({ _tag: tag, message }, { status, headers })

export const textResponse = (status: number, text: string, headers: Readonly<Record<string, string>> = {}): Response =>
  new Response(text, { status, headers: { "content-type": "text/plain; charset=utf-8", ...headers } })

export const acceptsGzip = ({ headers }: Request): boolean =>
  /\bgzip\b(?!\s*;\s*q=0(?:\.0*)?\s*(?:,|$))/i.test(headers.get("accept-encoding") ?? "")

/** True if the client has the file with this ETag. */
export const isCached = ({ headers }: Request, etag: string): boolean =>
  headers.get("if-none-match")?.includes(etag) === true

/** The directive of a Content-Security-Policy for the setting `http.frame_ancestors`. */
export const frameAncestorsOf = (sites: ReadonlyArray<string>): string =>
  `frame-ancestors ${sites.map((one) => one === "self" ? "'self'" : one).join(" ") || "'none'"}`
