// Responds with the script, the style and the icon of the dashboard. They contain no data, so they need no login.
import { Buffer } from "node:buffer"
import { createHash } from "node:crypto"
import { gunzipSync } from "node:zlib"
import { dashboardFiles, type PackedFiles } from "./dashboardFiles.ts"

export const fileTypes = {
  "page.js": "text/javascript; charset=utf-8",
  "uplot.js": "text/javascript; charset=utf-8",
  "page.css": "text/css; charset=utf-8",
  "icon.svg": "image/svg+xml"
} as const

let files: Promise<PackedFiles> | undefined

export const fileResponse = async (name: keyof typeof fileTypes, request: Request): Promise<Response> => {
  files ??= dashboardFiles().catch((error: unknown) => {
    files = undefined
    throw error
  })
  const bytes = Buffer.from((await files)[name] ?? "", "base64")
  const headers = {
    "content-type": fileTypes[name],
    "x-content-type-options": "nosniff",
    // The browser asks each time, so it has the new page after an upgrade.
    "cache-control": "no-cache",
    etag: `W/"${createHash("sha256").update(bytes).digest("base64url")}"`,
    vary: "accept-encoding"
  }
  if (request.headers.get("if-none-match") === headers.etag) return new Response(null, { status: 304, headers })
  return /\bgzip\b/.test(request.headers.get("accept-encoding") ?? "")
    ? new Response(bytes, { headers: { ...headers, "content-encoding": "gzip" } })
    : new Response(gunzipSync(bytes), { headers })
}
