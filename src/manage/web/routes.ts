// Makes a part of the site from the handlers of fixed paths.
import { errorResponse } from "./responses.ts"
import type { SitePart, SiteRequest } from "./SiteRequest.ts"

export type Handler = (asked: SiteRequest) => Response | Promise<Response>

/** `methodsAt` returns the handlers of a path by their methods. Other methods get the status 405. */
export const routes =
  (methodsAt: (path: string) => Readonly<Record<string, Handler>> | undefined): SitePart => (asked) => {
    const { request: { method }, url: { pathname } } = asked
    const methods = methodsAt(pathname)
    if (methods === undefined) return undefined
    const allow = Object.keys(methods).join(", ")
    return Promise.resolve(
      methods[method]?.(asked) ??
        errorResponse(405, "MethodNotAllowed", `${pathname} does not respond to ${method}, only ${allow}`, { allow })
    )
  }
