// Runs Debian's aiosmtpd on loopback until the test ends. Python's own parser reads each mail, and none is passed on.
// It refuses recipients that begin with "unknown" for good, those with "later" for now, and those with "grey" once.
import { spawn, spawnSync } from "node:child_process"
import { join } from "node:path"
import { createInterface } from "node:readline"
import { onTestFinished } from "vitest"
import { type CertificateName, certificates } from "./certificates.ts"
import { eventually } from "./eventually.ts"
import { ended } from "./serverProcess.ts"

const python = "/usr/bin/python3"

/** The reason to skip the tests, if the server is not installed. */
export const missingSmtp = spawnSync(python, ["-c", "import aiosmtpd"]).status === 0
  ? undefined
  : "aiosmtpd is missing: apt-get install python3-aiosmtpd"

interface Mail {
  readonly helo: string
  readonly from: string
  readonly to: ReadonlyArray<string>
  readonly isEncrypted: boolean
  readonly headers: Readonly<Record<string, string>>
  readonly text: string
}

interface Options {
  readonly tls: "starttls" | "implicit" | "none"
  readonly certificate?: CertificateName
  /** With it, a mail needs a login. */
  readonly password?: string
}

export const startSmtp = async ({ certificate = "server", ...options }: Options) => {
  const files = options.tls === "none"
    ? {}
    : { certificate: certificates().file(`${certificate}.crt`), key: certificates().file(`${certificate}.key`) }
  const script = join(import.meta.dirname, "smtpServer.py")
  const server = spawn(python, [script, JSON.stringify({ ...options, ...files })], {
    stdio: ["pipe", "pipe", "ignore"]
  })
  onTestFinished(() => ended(server, "SIGKILL"))
  const seen = { port: 0, logins: [] as Array<string>, mails: [] as Array<Mail> }
  createInterface(server.stdout).on("line", (line) => {
    const { login, mail, port } = JSON.parse(line)
    if (port !== undefined) seen.port = port
    if (login !== undefined) seen.logins.push(login)
    if (mail !== undefined) seen.mails.push(mail)
  })
  await eventually("the SMTP server listens", () => seen.port > 0)
  return seen
}
