// Checks the passwords of Home Assistant's users, as a service for the broker's authenticator "http".
// The Supervisor responds with 401 to a wrong password, but also while Home Assistant is down. Clients give up after a
// refusal. Invariant: a 401 counts only if Home Assistant ran before and after it. Otherwise the client gets 0x88.
import { foldUserName } from "./foldUserName.ts"
import { logChanges, messageOf } from "./log.ts"
import type { Login } from "./Options.ts"
import type { Supervisor } from "./Supervisor.ts"

/** Returns the URL of the service. It is reachable only in this container. */
export const serveLogins = (supervisor: Supervisor, localNames: ReadonlySet<string>): string => {
  const report = logChanges()
  const check = async ({ password, username }: Login): Promise<object> => {
    // That name would get the rights of the local user.
    if (localNames.has(foldUserName(username))) return { result: "deny" }
    const wasRunning = await supervisor.isCoreRunning()
    const { status } = await supervisor.request("POST", "/auth", { username, password })
    if (status === 200) return { result: "allow", user_name: foldUserName(username) }
    if (status !== 401) throw new Error(`POST /auth: status ${status}`)
    if (wasRunning && await supervisor.isCoreRunning()) return { result: "deny" }
    throw new Error("Home Assistant is not running")
  }
  const server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    idleTimeout: 40,
    fetch: async (request) => {
      try {
        return Response.json(await check(await request.json() as Login))
      } catch (error) {
        report("warning", `cannot check a user of Home Assistant, so the client has to retry: ${messageOf(error)}`)
        return new Response(null, { status: 503 })
      }
    }
  })
  server.unref()
  return `${server.url}login`
}
