// A broker of a test with its HTTP listener and API keys, and curl to call it, because most HTTP clients of these
// endpoints are shell scripts.
import { execFile } from "node:child_process"
import type { Settings } from "../../../../src/config/Settings.ts"
import { adminCall } from "../../../support/adminCall.ts"
import { type InnerBroker, startInnerBroker } from "../../../support/innerBroker.ts"

export interface CurlBroker extends InnerBroker {
  /** `path` begins with "/". The other arguments are those of curl. */
  readonly curl: (path: string, ...args: ReadonlyArray<string>) => Promise<CurlResponse>
  /** `name:secret` of a new key. */
  readonly key: (name: string, role?: string) => Promise<string>
}

export interface CurlResponse {
  readonly status: number
  readonly headers: string
  readonly text: string
  readonly json: ReturnType<typeof JSON.parse>
}

const run = (args: ReadonlyArray<string>): Promise<string> =>
  new Promise((resolve, reject) =>
    execFile(
      "curl",
      [...args],
      { encoding: "utf8" },
      (error, stdout) => error === null ? resolve(stdout) : reject(error)
    )
  )

export const startCurlBroker = async (
  change: (settings: Settings) => Settings = (same) => same
): Promise<CurlBroker> => {
  const inner = await startInnerBroker((settings) =>
    change({
      ...settings,
      http: { ...settings.http, enabled: true, port: 0 },
      authorization: {
        ...settings.authorization,
        sources: [{ type: "built_in", path: "" }, ...settings.authorization.sources]
      }
    })
  )
  const port = inner.broker.httpAddresses[0]?.port ?? 0
  return Object.assign(inner, {
    curl: async (path: string, ...args: ReadonlyArray<string>) => {
      const output = await run(["-s", "-i", "--path-as-is", `http://127.0.0.1:${port}${path}`, ...args])
      const end = output.lastIndexOf("\r\n\r\n")
      const headers = output.slice(0, end)
      const text = output.slice(end + 4)
      return {
        status: Number(headers.split(" ")[1]),
        headers,
        text,
        get json() {
          return JSON.parse(text)
        }
      }
    },
    key: async (name: string, role = "administrator") =>
      `${name}:${(await adminCall(inner, "POST", "/api/v1/keys/", { name, role })).body.secret}`
  })
}
