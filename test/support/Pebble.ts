// Let's Encrypt's test server `pebble`, with its name server. Both listen on loopback, and pebble asks no other name
// server. Every name leads to 127.0.0.1, unless a test says otherwise.
import { Record } from "effect"
import { type ChildProcess, spawn } from "node:child_process"
import * as fs from "node:fs"
import { tmpdir } from "node:os"
import * as path from "node:path"
import { AcmeClient } from "../../src/features/certificates/renewal/AcmeClient.ts"
import { accepted, AcmeServer } from "../../src/features/certificates/renewal/AcmeServer.ts"
import { makeCa, makeCertificate } from "../../src/broker/listener/certificates/makeCertificate.ts"
import { fetchTrusting } from "../../src/base/platform/outbound/fetchTrusting.ts"
import { eventually } from "./eventually.ts"
import { freePort } from "./freePort.ts"
import { condaProgram, ended } from "./serverProcess.ts"

/** `.ci/run` builds them, because the release in Debian has neither ARI nor profiles. */
const [pebbleProgram = "", dnsProgram = ""] = ["pebble", "pebble-challtestsrv"]
  .map((name) => condaProgram("pebble-2.10.1", name))

export const pebbleMissing = pebbleProgram === "" || dnsProgram === ""

export interface PebbleOptions {
  readonly lifetimeSeconds?: number
  /** The lifetimes of further profiles, in seconds. An order without a profile gets any of them. */
  readonly profiles?: Readonly<Record<string, number>>
  readonly rejectedNoncesPercent?: number
  /** The keys for external account binding, by their ids. With them, pebble requires it. */
  readonly accounts?: Readonly<Record<string, string>>
}

/** Nothing runs before `start`, so a test can begin with a CA that is down. */
export const preparePebble = async (
  { accounts, lifetimeSeconds = 90 * 86_400, profiles, rejectedNoncesPercent = 0 }: PebbleOptions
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
        profiles: Record.map({ default: lifetimeSeconds, ...profiles }, (validityPeriod) => ({ validityPeriod })),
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
    /** `accountKey` is that of the account which has ordered the certificate. */
    revoke: async (certificate: Buffer, accountKey: string): Promise<void> => {
      const directory = JSON.parse(await get(pebble.directory))
      const fetch = (url: string, init: RequestInit) =>
        trusting.fetch(url, { ...trusting.optionsFor(url, true), ...init })
      const client = new AcmeClient(new AcmeServer(fetch, new AbortController().signal), directory, accountKey)
      await client.logIn({ email: "", binding: undefined })
      accepted(await client["post"](directory.revokeCert, { certificate: certificate.toString("base64url") }))
    },
    start: async (): Promise<void> => {
      const others = ["-http01", "", "-https01", "", "-tlsalpn01", "", "-doh", "", "-defaultIPv6", ""]
      children.push(
        spawn(dnsProgram, ["-dnsserver", dns, "-management", dnsManagement, ...others], { stdio: "ignore" })
      )
      await eventually("the name server listens", async () => await get(pebble.dnsUrl) !== "")
      const env = {
        PATH: process.env["PATH"],
        PEBBLE_VA_NOSLEEP: "1",
        PEBBLE_AUTHZREUSE: "0",
        PEBBLE_WFE_NONCEREJECT: String(rejectedNoncesPercent)
      }
      const child = spawn(pebbleProgram, ["-config", config, "-dnsserver", dns, "-strict"], { env })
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
