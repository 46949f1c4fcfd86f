// Decides how the broker is installed, and words the hints that depend on it: how to start or stop it, and what helps
// against "permission denied". A package on the machine does not make each broker the service: the files of the command
// have to be the service's too. The threads of the store also load this file, so it has few imports.
import * as fs from "node:fs"
import * as path from "node:path"
import { tryOr } from "../std/errors.ts"
import { ownUser } from "./dataFiles.ts"
import { isInKubernetes, processInfo, userName } from "./processInfo.ts"

export type Installation = "systemd" | "container" | "manual"

/** The folders of the packages and of the image. */
const dataFolder = "/var/lib/emqttd"
const ownFolders = [dataFolder, "/etc/emqttd", "/run/emqttd"]
const unitFolders = ["/etc/systemd/system", "/lib/systemd/system", "/usr/lib/systemd/system"]

const hasService = (): boolean =>
  fs.existsSync("/run/systemd/system") && unitFolders.some((folder) => fs.existsSync(`${folder}/emqttd.service`))

const isOwn = (file: string): boolean => ownFolders.some((folder) => `${path.resolve(file)}/`.startsWith(`${folder}/`))

/** `files` are those that the command works on. Without any, it is about the broker of this machine. */
export const installationOf = (...files: ReadonlyArray<string>): Installation => {
  if (!(files.length === 0 ? fs.existsSync(dataFolder) : files.some(isOwn))) return "manual"
  return hasService() ? "systemd" : processInfo().isContainer ? "container" : "manual"
}

/** Sentences without their full stop. The service's start is a restart, which also works if it runs or has failed. */
export const hints = {
  systemd: {
    start: "Start the service with: sudo systemctl restart emqttd",
    stop: "Stop it first with: sudo systemctl stop emqttd",
    find: "See why with: systemctl status emqttd"
  },
  container: {
    start: "Start the broker's container with the same volume",
    stop: "Stop its container first, and run this command in a new one with the same volume",
    find: "Run this command in the broker's container, with docker exec"
  },
  manual: { start: "Start the broker with: emqttd", stop: "Stop it first", find: "Start it with: emqttd" }
} as const satisfies Record<Installation, object>

/** For a command that finds no node on its socket. */
export const noNodeHint = (socket: string): string => {
  const installation = installationOf(socket)
  return installation === "manual"
    ? "Start it, or name its data directory with --data or its socket with --socket."
    : hints[installation].find
}

/** The path, or the nearest folder above it that this user can see. */
const nearest = (file: string): { readonly name: string; readonly owner: number | undefined } => {
  const owner = tryOr(() => fs.statSync(file).uid, undefined)
  return owner !== undefined || path.dirname(file) === file ? { name: file, owner } : nearest(path.dirname(file))
}

const subcommands = ["acl", "bridge", "check", "config", "copy", "ctl", "init", "plugin", "store"]

const remedy = (use: Use, file: string, name: string, self: number): string | undefined => {
  const command = subcommands.find((one) => one === process.argv[2])
  const word = /^[\w./-]+$/.test(name) ? name : `'${name.replaceAll("'", "'\\''")}'`
  if (!hasService() && processInfo().isContainer) {
    if (use === "socket") return "Run the command as that user, with docker exec --user"
    if (isInKubernetes()) return `Set securityContext.fsGroup of the pod to ${self}`
    return `Run on the host: sudo chown ${use === "data" ? `-R ${self} VOLUME` : `${self} FILE`}`
  }
  const isService = installationOf(file) === "systemd"
  if (isService && isOwn(name) && userName() === "emqttd") {
    return use === "file"
      ? `Run: sudo chgrp emqttd ${word} && sudo chmod g+rX ${word}`
      : `Run: sudo chown -R emqttd: ${word}`
  }
  // The other arguments may contain secrets.
  if (command !== undefined) return `Run it with sudo: sudo emqttd ${command} ...`
  return isService ? hints.systemd.start : undefined
}

/** The broker writes its data, and only reads other files. */
type Use = "data" | "file" | "socket"

/**
 * Returns sentences to append to the reason of a failure with this error code, without the last full stop. Returns ""
 * unless the cause is another owner.
 */
export const permissionHint = (code: string, use: Use, file: string): string => {
  if (code !== "EACCES" && code !== "EPERM") return ""
  const self = ownUser()
  const { name, owner } = nearest(path.resolve(file))
  if (self === undefined || owner === undefined || owner === self) return ""
  const advice = remedy(use, file, name, self)
  return `. ${name} belongs to user ${owner}, and emqttd runs as user ${self}${
    advice === undefined ? "" : `. ${advice}`
  }`
}

/** The user of the service, if root runs a command on the service's files. */
export const serviceUserFor = (...files: ReadonlyArray<string>): { uid: number; gid: number } | undefined => {
  if (ownUser() !== 0 || installationOf(...files) !== "systemd") return undefined
  const [, uid, gid] = /^emqttd:[^:]*:(\d+):(\d+):/m.exec(tryOr(() => fs.readFileSync("/etc/passwd", "utf8"), "")) ?? []
  return uid === undefined ? undefined : { uid: Number(uid), gid: Number(gid) }
}
