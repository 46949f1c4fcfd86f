// Keeps the IDs of Home Assistant's administrators in the file that `http.login_administrators_file` names. Ingress
// sends only a user's ID, and only Home Assistant's WebSocket API tells the role of an ID.
// Invariant: the file exists only while that connection would report a change. Without it the broker asks for a login.
import * as fs from "node:fs"
import { replaceFile } from "./Container.ts"
import { logChanges, messageOf } from "./log.ts"
import type { Supervisor } from "./Supervisor.ts"

interface User {
  readonly id: string
  readonly is_owner: boolean
  readonly is_active: boolean
  readonly group_ids: ReadonlyArray<string>
}

interface Message {
  readonly type: string
  readonly success?: boolean
  readonly result?: ReadonlyArray<User> | null
}

const isAdministrator = (user: User): boolean =>
  user.is_owner || user.is_active && user.group_ids.includes("system-admin")

/** The list is read again after this time, which also finds a dead connection. */
const refreshMillis = 60_000
const responseMillis = 10_000
const longestBackOffMillis = 5_000

/** Resolves with the reason when the connection has ended. */
const follow = ({ token, url }: Supervisor, onUsers: (users: ReadonlyArray<User>) => void) =>
  new Promise<string>((resolve) => {
    const socket = new WebSocket(`${url.replace(/^http/, "ws")}/core/websocket`)
    const listening = new AbortController()
    const { signal } = listening
    let id = 0
    let timer: ReturnType<typeof setTimeout> | undefined
    const after = (millis: number, action: () => void) => {
      clearTimeout(timer)
      timer = setTimeout(action, millis).unref()
    }
    const end = (reason: string) => {
      clearTimeout(timer)
      listening.abort()
      socket.close()
      resolve(reason)
    }
    const awaitResponse = () => after(responseMillis, () => end("Home Assistant does not respond"))
    const send = (command: object) => socket.send(JSON.stringify({ id: ++id, ...command }))
    const list = () => {
      send({ type: "config/auth/list" })
      awaitResponse()
    }
    const receive = ({ result, success, type }: Message) => {
      if (type === "auth_required") socket.send(JSON.stringify({ type: "auth", access_token: token }))
      else if (type === "auth_invalid" || success === false) end("Home Assistant refuses the request")
      else if (type === "auth_ok") {
        for (const change of ["added", "updated", "removed"]) {
          send({ type: "subscribe_events", event_type: `user_${change}` })
        }
        list()
      } else if (type === "event") list()
      else if (result) {
        onUsers(result)
        after(refreshMillis, list)
      }
    }
    socket.addEventListener("message", ({ data }) => {
      try {
        receive(JSON.parse(data))
      } catch (error) {
        end(messageOf(error))
      }
    }, { signal })
    socket.addEventListener("close", () => end("no connection to Home Assistant"), { signal })
    awaitResponse()
  })

export const followAdministrators = async (supervisor: Supervisor, file: string): Promise<never> => {
  const report = logChanges()
  for (let backOffMillis = 250;; backOffMillis = Math.min(2 * backOffMillis, longestBackOffMillis)) {
    const reason = await follow(supervisor, (users) => {
      replaceFile(file, users.filter(isAdministrator).map(({ id }) => `${id}\n`).join(""))
      report("info", "the dashboard opens for Home Assistant's administrators")
    })
    fs.rmSync(file, { force: true })
    report("warning", `the dashboard asks for its own login until the roles can be read: ${reason}`)
    await Bun.sleep(backOffMillis)
  }
}
