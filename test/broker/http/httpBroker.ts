// A broker in this process with its HTTP API on a port that the system chooses.
import type { Settings } from "../../../src/config/Settings.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"

export interface Asked {
  readonly status: number
  readonly headers: Headers
  readonly text: string
}

export interface HttpBroker extends InnerBroker {
  /** `credentials` is "name:password". */
  readonly ask: (path: string, credentials?: string, init?: RequestInit) => Promise<Asked>
}

export const httpPort = ({ broker }: Pick<InnerBroker, "broker">, setting = "http"): number =>
  broker.httpAddresses.find((one) => one.setting === setting)?.port ?? 0

export const startHttpBroker = async (
  change: (settings: Settings) => Settings = (same) => same
): Promise<HttpBroker> => {
  const inner = await startInnerBroker((settings) =>
    change({ ...settings, http: { ...settings.http, enabled: true, port: 0 } })
  )
  return {
    ...inner,
    ask: async (path, credentials, init = {}) => {
      const headers = new Headers(init.headers)
      if (credentials !== undefined) headers.set("authorization", `Basic ${btoa(credentials)}`)
      const response = await fetch(`http://127.0.0.1:${httpPort(inner)}${path}`, { ...init, headers })
      return { status: response.status, headers: response.headers, text: await response.text() }
    }
  }
}
