// Stands in for a socket file on Windows: an ordinary file that names a pipe and the user who serves it. All users share
// the names of pipes and can list them. So each pipe gets a random name, which nobody can take first. After a kill the
// file stays, and anybody can take the name in it. So a client checks the owner of the pipe.
// Only the server's user and administrators can read the file and open the pipe. A client sends nothing to the pipe of
// another user.
import { randomBytes } from "node:crypto"
import { once } from "node:events"
import { existsSync, readFileSync, rmSync, statSync } from "node:fs"
import { connect, type Socket } from "node:net"
import { errorCode } from "../../std/errors.ts"
import { replaceDataFile } from "../dataFiles.ts"
import { fileOwnerOf, keepPipePrivate, keepPrivate, ownUser } from "./accessLists.ts"

const form = /^(\\\\\.\\pipe\\emqttd-[0-9a-f]{32})\n(S-[\d-]+)\n$/
const longestFile = 1024

const failure = (code: string): Error => Object.assign(new Error(code), { code })

export const newPipeName = (): string => `\\\\.\\pipe\\emqttd-${randomBytes(16).toString("hex")}`

/**
 * Call it as soon as the server listens. Until then the pipe has the default list of Windows, with which other users can
 * open it but cannot write. Returns a function that removes the file, unless another server has replaced it.
 */
export const publishPipe = (pipe: string, file: string): () => void => {
  keepPipePrivate(pipe)
  replaceDataFile(file, `${pipe}\n${ownUser()}\n`)
  keepPrivate(file)
  return () => {
    if (existsSync(file) && readFileSync(file, "latin1").startsWith(pipe)) rmSync(file)
  }
}

const readPipeFile = (file: string) => {
  const found = statSync(file)
  const [, pipe, owner] = form.exec(found.isFile() && found.size <= longestFile ? readFileSync(file, "latin1") : "") ??
    []
  if (pipe === undefined || owner === undefined) throw failure("ENOTSOCK")
  return { pipe, owner }
}

/**
 * Fails with the codes of a socket file: ENOENT without a file, ENOTSOCK for another kind of file, and ECONNREFUSED if
 * its server is gone.
 */
export const connectToPipe = async (file: string): Promise<Socket> => {
  const { owner, pipe } = readPipeFile(file)
  const socket = connect(pipe)
  try {
    await once(socket, "connect")
    // The server never uses a name twice. So if it has the name now, it had the name when the socket connected.
    if (fileOwnerOf(pipe) !== owner) throw failure("ECONNREFUSED")
    return socket
  } catch (error) {
    socket.destroy()
    // A user who can read the file can open the right pipe too. So a pipe that denies access is a stranger's.
    throw ["ENOENT", "EACCES", "EPERM"].includes(errorCode(error)) ? failure("ECONNREFUSED") : error
  }
}
