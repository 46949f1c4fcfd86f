// A broker of a test with its HTTP listener, and requests to it.
import { request } from "node:http"
import type { Settings } from "../../../../src/config/Settings.ts"
import { type InnerBroker, startInnerBroker } from "../../../support/innerBroker.ts"

export interface HttpResponse {
  readonly status: number
  readonly type: string | undefined
  readonly text: string
}

export interface MetricsBroker extends InnerBroker {
  readonly httpPort: number
  readonly get: (path: string, headers?: Readonly<Record<string, string>>, method?: string) => Promise<HttpResponse>
}

/** By node:http, because fetch does not let a test choose the header Host. */
export const get = (
  port: number,
  path: string,
  headers: Readonly<Record<string, string>> = {},
  method = "GET"
): Promise<HttpResponse> =>
  new Promise((resolve, reject) => {
    request({ host: "127.0.0.1", port, path, headers, method, agent: false }, (incoming) => {
      let text = ""
      incoming.setEncoding("utf8").on("data", (part: string) => text += part)
      incoming.on("end", () =>
        resolve({ status: incoming.statusCode ?? 0, type: incoming.headers["content-type"], text }))
      incoming.on("error", reject)
    }).on("error", reject).end()
  })

export const startMetricsBroker = async (
  http: Partial<Settings["http"]> = {},
  change: (settings: Settings) => Settings = (same) => same
): Promise<MetricsBroker> => {
  const inner = await startInnerBroker((settings) =>
    change({ ...settings, http: { ...settings.http, enabled: true, port: 0, ...http } })
  )
  const httpPort = inner.broker.httpAddresses[0]?.port ?? 0
  return Object.assign(inner, {
    httpPort,
    get: (path: string, headers?: Readonly<Record<string, string>>, method?: string) =>
      get(httpPort, path, headers, method)
  })
}

/** The value of one sample in the text format, such as `emqttd_connections{listener="tcp"}`. */
export const valueOf = (text: string, sample: string): number | undefined => {
  const line = text.split("\n").find((one) => one.startsWith(`${sample} `))
  return line === undefined ? undefined : Number(line.slice(sample.length + 1))
}
