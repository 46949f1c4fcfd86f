// Serves the manual below /manual/. It needs no credentials, because it is the same for every broker of this version.
// Invariant: the path of a request is only a key in a map, and never names a file on the disk.
import type { Buffer } from "node:buffer"
import { readFile } from "node:fs/promises"
import { gunzipSync } from "node:zlib"
import { errorMessage } from "../../../base/std/errors.ts"
import { upkeepFailed } from "../../../metrics/generalAlerts.ts"
import { html, htmlPage } from "../htmlPage.ts"
import { acceptsGzip, errorResponse, frameAncestorsOf, isCached } from "../responses.ts"
import type { SitePart, SiteServices } from "../SiteRequest.ts"
import { type PackedFile, packName, unpackManual } from "./manualPack.ts"

type Files = ReadonlyMap<string, PackedFile>

const top = "/manual/"

export const manualPart = ({ log, settings }: Pick<SiteServices, "log" | "settings">): SitePart => {
  let files: Promise<Files | undefined> | undefined
  /** Each request tries again, but only the first failure is logged. */
  let hasFailed = false
  const failed = (error: unknown): undefined => {
    if (!hasFailed) log.warning("the manual cannot be read", { reason: errorMessage(error) }, upkeepFailed)
    hasFailed = true
  }
  const respond = async (request: Request, path: string): Promise<Response> => {
    if (request.method !== "GET" && request.method !== "HEAD") {
      return errorResponse(405, "MethodNotAllowed", "The manual only allows GET.", { allow: "GET, HEAD" })
    }
    // All addresses are relative, because a proxy may put any path before them.
    if (!path.startsWith(top)) return new Response(null, { status: 307, headers: { location: `.${top}` } })
    const all = await (files ??= readFiles().catch(failed))
    if (all === undefined) {
      files = undefined
      return notBuilt()
    }
    const name = path.replace(/\/$/, "/index.html").slice(top.length)
    const file = all.get(name)
    return file === undefined ? notFound(name) : fileResponse(request, name, file, settings().http.frameAncestors)
  }
  return ({ request, url: { pathname } }) => `${pathname}/`.startsWith(top) ? respond(request, pathname) : undefined
}

/** In the executable and in the npm package, the pack stands beside the modules. */
const readFiles = (): Promise<Files> => {
  const folder = new URL(import.meta.url).pathname.endsWith(".ts") ? "../../../../dist/" : "./"
  return readFile(new URL(folder + packName, import.meta.url)).then(unpackManual)
}

const notBuilt = (): Response =>
  htmlPage(
    "No manual",
    html`<h1>This broker has no manual</h1>
<p>The file ${packName} is missing or damaged. In a checkout of the source, <code>make site</code> builds it.</p>`,
    { status: 404 }
  )

const notFound = (name: string): Response =>
  htmlPage(
    "Page not found",
    html`<h1>Page not found</h1>
<p>The <a href="./${"../".repeat(name.split("/").length - 1)}">manual</a> lists all pages and has a search.</p>`,
    { status: 404 }
  )

const types: ReadonlyMap<string, string> = new Map([
  ["html", "text/html; charset=utf-8"],
  ["js", "text/javascript; charset=utf-8"],
  ["css", "text/css; charset=utf-8"],
  ["svg", "image/svg+xml"],
  ["png", "image/png"]
])

/** The manual has the origin of the dashboard. So its scripts may open no connection, frame or form. */
const pagePolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; " +
  "form-action 'none'; base-uri 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

const picturePolicy = "default-src 'none'; style-src 'unsafe-inline'; sandbox"

const fileResponse = (
  request: Request,
  name: string,
  { gzipped, hash }: PackedFile,
  frameAncestors: ReadonlyArray<string>
): Response => {
  const ending = name.slice(name.lastIndexOf(".") + 1)
  const headers = new Headers({
    "content-type": types.get(ending) ?? "application/octet-stream",
    "content-security-policy": `${ending === "svg" ? picturePolicy : pagePolicy}; ${frameAncestorsOf(frameAncestors)}`,
    "x-content-type-options": "nosniff",
    "referrer-policy": "no-referrer",
    // The browser asks each time, so it has the new manual after an upgrade.
    "cache-control": "no-cache",
    etag: `W/"${hash}"`,
    vary: "accept-encoding"
  })
  if (isCached(request, `W/"${hash}"`)) return new Response(null, { status: 304, headers })
  const isGzip = acceptsGzip(request)
  if (isGzip) headers.set("content-encoding", "gzip")
  headers.set("transfer-encoding", "chunked")
  return new Response(streamOf(isGzip ? gzipped : unzipped(gzipped)), { headers })
}

/** Few clients refuse gzip. Each file is unpacked once, so requests cannot use more memory than the manual has. */
const unzippedFiles = new WeakMap<Buffer, Buffer>()

const unzipped = (gzipped: Buffer): Buffer => {
  const bytes = unzippedFiles.get(gzipped) ?? gunzipSync(gzipped)
  unzippedFiles.set(gzipped, bytes)
  return bytes
}

const sliceBytes = 16_384

/** Gives the next slice when the client has taken the last one, so a slow client holds no copy of a file. */
const streamOf = (bytes: Buffer): ReadableStream<Uint8Array> => {
  let at = 0
  return new ReadableStream({
    pull: (controller) =>
      at < bytes.length ? controller.enqueue(bytes.subarray(at, at += sliceBytes)) : controller.close()
  })
}
