// Let's Encrypt's test server `pebble`, with its name server. Both listen on loopback, and pebble asks no other name
// server. Every name leads to 127.0.0.1, unless a test says otherwise.
import { type ChildProcess, spawn } from "node:child_process"
import * as fs from "node:fs"
import { tmpdir } from "node:os"
import * as path from "node:path"
import { makeCa, makeCertificate } from "../../src/listener/certificates/makeCertificate.ts"
import { fetchTrusting } from "../../src/platform/outbound/fetchTrusting.ts"
import { eventually } from "./eventually.ts"
import { freePort } from "./freePort.ts"
import { ended, programAt } from "./serverProcess.ts"

export const pebbleMissing = programAt("pebble") === undefined || programAt("pebble-challtestsrv") === undefined

export interface PebbleOptions {
  readonly lifetimeSeconds?: number
  readonly rejectedNoncesPercent?: number
  /** The keys for external account binding, by their ids. With them, pebble requires it. */
  readonly accounts?: Readonly<Record<string, string>>
}

/** Nothing runs before `start`, so a test can begin with a CA that is down. */
export const preparePebble = async (
  { accounts, lifetimeSeconds = 3_600, rejectedNoncesPercent = 0 }: PebbleOptions
) => {
  const folder = fs.mkdtempSync(path.join(tmpdir(), "emqttd-pebble-"))
  const write = (name: string, text: string): string => {
    fs.writeFileSync(path.join(folder, name), text)
    return path.join(folder, name)
  }
  const port = await freePort(5)
  const [httpPort, management, dnsManagement] = [port + 1, `127.0.0.1:${port + 2}`, `127.0.0.1:${port + 3}`]
  // `freePort` itself holds the UDP port on 127.0.0.1.
  const dns = `127.0.0.2:${port + 4}`
  const ca = makeCa(Date.now())
  const server = makeCertificate(ca, ["127.0.0.1"], Date.now())
  const config = write(
    "pebble.json",
    JSON.stringify({
      pebble: {
        listenAddress: `127.0.0.1:${port}`,
        managementListenAddress: management,
        certificate: write("server.pem", server.certificate),
        privateKey: write("server.key", server.key),
        httpPort,
        tlsPort: httpPort,
        certificateValidityPeriod: lifetimeSeconds,
        externalAccountBindingRequired: accounts !== undefined,
        externalAccountMACKeys: accounts
      }
    })
  )
  const trusting = fetchTrusting({ dialLimits: undefined, ca: ca.certificate })
  const get = (url: string) => trusting.fetch(url, trusting.optionsFor(url, true)).then((one) => one.text(), () => "")
  const children: Array<ChildProcess> = []
  const pebble = {
    folder,
    /** pebble sends the requests of HTTP-01 to this port. */
    httpPort,
    directory: `https://127.0.0.1:${port}/dir`,
    caFile: write("ca.pem", ca.certificate),
    /** The URL at which the name server takes records. */
    dnsUrl: `http://${dnsManagement}`,
    /** The CA of the issued certificates, after `start`. */
    root: "",
    log: "",
    count: (pattern: RegExp): number => pebble.log.split(pattern).length - 1,
    setAddress: async (host: string, address: string): Promise<void> => {
      for (const action of ["clear-a", "add-a"]) {
        const body = JSON.stringify({ host, addresses: [address] })
        await (await fetch(`${pebble.dnsUrl}/${action}`, { method: "POST", body })).text()
      }
    },
    start: async (): Promise<void> => {
      const others = ["-http01", "", "-https01", "", "-tlsalpn01", "", "-defaultIPv6", ""]
      children.push(
        spawn("pebble-challtestsrv", ["-dns01", dns, "-management", dnsManagement, ...others], { stdio: "ignore" })
      )
      await eventually("the name server listens", async () => await get(pebble.dnsUrl) !== "")
      const env = {
        PATH: process.env["PATH"],
        PEBBLE_VA_NOSLEEP: "1",
        PEBBLE_AUTHZREUSE: "0",
        PEBBLE_WFE_NONCEREJECT: String(rejectedNoncesPercent)
      }
      const child = spawn("pebble", ["-config", config, "-dnsserver", dns, "-strict"], { env })
      children.push(child)
      for (const output of [child.stdout, child.stderr]) {
        output.on("data", (chunk: Buffer) => pebble.log += chunk.toString())
      }
      await eventually("pebble listens", async () => {
        pebble.root = await get(`https://${management}/roots/0`)
        return pebble.root !== "" && await get(pebble.directory) !== ""
      })
    },
    stop: async (): Promise<void> => void await Promise.all(children.splice(0).map((child) => ended(child, "SIGKILL"))),
    remove: async (): Promise<void> => {
      await pebble.stop()
      trusting.close()
      fs.rmSync(folder, { recursive: true, force: true })
    }
  }
  return pebble
}

export type Pebble = Awaited<ReturnType<typeof preparePebble>>
