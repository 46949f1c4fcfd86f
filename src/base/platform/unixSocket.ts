/**
 * Manages the file of a Unix socket. A killed process leaves its file behind, and no process can listen there until the
 * file is removed. On Windows, a file that names a pipe stands in for a private socket (windows/pipeFile.ts).
 * It only removes a socket on which no process listens, never another kind of file.
 */
import { Data, Effect, type Scope } from "effect"
import { chmodSync, existsSync, lstatSync, rmSync, unlinkSync } from "node:fs"
import { connect, type Socket } from "node:net"
import { dirname, resolve } from "node:path"
import { isMainThread } from "node:worker_threads"
import { errorCode, errorMessage } from "../std/errors.ts"
import { requireWritable } from "./directoryOwner.ts"
import { ListenFailed, listenFailed, type Tcp, type TcpHandlers, type TcpListenOptions, unixPath } from "./Tcp.ts"
import { hasAccessLists, isPipeName } from "./windows/accessLists.ts"
import { isWindows } from "./windows/isWindows.ts"
import { connectToPipe, newPipeName, publishPipe } from "./windows/pipeFile.ts"

export const hasPrivateSockets = !isWindows || hasAccessLists

/** `code` is the system's error code, such as ECONNREFUSED. */
export class SocketFileFailed extends Data.TaggedError("SocketFileFailed")<{
  readonly path: string
  readonly code: string
}> {
  override get message(): string {
    return `${this.path}: ${reasons.get(this.code) ?? this.code}`
  }
}

const reasons: ReadonlyMap<string, string> = new Map([
  ["ENOENT", "there is no such socket"],
  ["ECONNREFUSED", "no process listens on it"],
  ["EACCES", "permission denied"],
  ["EPERM", "permission denied"],
  ["ENAMETOOLONG", "the path is too long for a socket"],
  ["ENOTDIR", "there is no such directory"],
  ["ENOTSOCK", "it is not a socket"]
])

/** The length limit of a path. `sun_path` has 108 bytes on Linux and 104 elsewhere, including its final zero byte. */
const maximumPathBytes = process.platform === "linux" ? 107 : 103

export const socketFileFailed = (path: string, error: unknown): SocketFileFailed =>
  new SocketFileFailed({ path, code: errorCode(error) || errorMessage(error) })

/** The caller has to close the socket. */
export const connectToSocket = (path: string): Effect.Effect<Socket, SocketFileFailed> => {
  if (isWindows) {
    return Effect.tryPromise({
      try: () => connectToPipe(path),
      catch: (error) => socketFileFailed(path, error)
    })
  }
  return Effect.callback((resume) => {
    if (Buffer.byteLength(path) > maximumPathBytes) {
      return resume(Effect.fail(new SocketFileFailed({ path, code: "ENAMETOOLONG" })))
    }
    const socket = connect(path)
    socket.once("connect", () => resume(Effect.succeed(socket)))
    socket.once("error", (error) => resume(Effect.fail(socketFileFailed(path, error))))
    return Effect.sync(() => socket.destroy())
  })
}

/**
 * Checks what is at the path: nothing, a stale socket on which no process listens, or a live one. Fails if it is
 * another kind of file, which the broker must not touch.
 */
export const probeSocket = (path: string): Effect.Effect<"nothing" | "stale" | "alive", SocketFileFailed> =>
  Effect.matchEffect(connectToSocket(path), {
    onSuccess: (socket) => Effect.as(Effect.sync(() => socket.destroy()), "alive" as const),
    onFailure: (failure): Effect.Effect<"nothing" | "stale", SocketFileFailed> => {
      if (failure.code === "ENOENT") return Effect.succeed("nothing")
      if (failure.code !== "ECONNREFUSED") return Effect.fail(failure)
      // On Unix, a file that is not a socket also refuses the connection. It does not belong to the broker.
      const isLeft = isWindows || isSocket(path)
      return isLeft ? Effect.succeed("stale") : Effect.fail(new SocketFileFailed({ path, code: "ENOTSOCK" }))
    }
  })

/** Fails if no process could listen at the path. It does not connect. The start creates the directory `made`. */
export const inspectSocketPath = (path: string, made: string): Effect.Effect<void, SocketFileFailed> =>
  Effect.suspend(() => {
    if (isWindows) return Effect.void
    const fail = (code: string) => Effect.fail(new SocketFileFailed({ path, code }))
    if (Buffer.byteLength(path) > maximumPathBytes) return fail("ENAMETOOLONG")
    const directory = dirname(resolve(path))
    try {
      if (!existsSync(directory)) return `${resolve(made)}/`.startsWith(`${directory}/`) ? Effect.void : fail("ENOTDIR")
      requireWritable(directory)
      return lstatSync(path, { throwIfNoEntry: false })?.isSocket() === false ? fail("ENOTSOCK") : Effect.void
    } catch (error) {
      return fail(errorCode(error))
    }
  })

const isSocket = (path: string): boolean => lstatSync(path, { throwIfNoEntry: false })?.isSocket() === true

export const removeSocket = (path: string): Effect.Effect<void, SocketFileFailed> =>
  Effect.try({
    try: () => rmSync(path, { force: true }),
    catch: (error) => socketFileFailed(path, error)
  })

const inode = (path: string): number | undefined => lstatSync(path, { throwIfNoEntry: false })?.ino

/** Runs `listen` so that only the owner can open a new socket file until it has its permissions. */
export const keepingOthersOut = <A>({ address, unixMode }: TcpListenOptions, listen: () => A): A => {
  // Worker threads cannot change the umask.
  if (unixPath(address) === undefined || unixMode === undefined || !isMainThread) return listen()
  const mask = process.umask(0o077)
  try {
    return listen()
  } finally {
    process.umask(mask)
  }
}

const attempt = <A>(options: TcpListenOptions, act: () => A): Effect.Effect<A, ListenFailed> =>
  Effect.try({ try: act, catch: (error) => listenFailed(options, error) })

/** Removes a stale socket file before `listen`, then sets the permissions. Removes the file when the scope ends. */
export const onUnixPath = <A>(
  options: TcpListenOptions,
  listen: Effect.Effect<A, ListenFailed, Scope.Scope>
): Effect.Effect<A, ListenFailed, Scope.Scope> => {
  const path = unixPath(options.address)
  if (path === undefined || (isWindows && isPipeName(path))) return listen
  const refuse = (detail: string) => new ListenFailed({ reason: "Other", address: options.address, port: 0, detail })
  return Effect.gen(function* () {
    if (isWindows) return yield* refuse("the broker has no Unix sockets on Windows; use 127.0.0.1 and a port")
    const found = yield* attempt(options, () => lstatSync(path, { throwIfNoEntry: false }))
    if (found !== undefined && !found.isSocket()) return yield* refuse("this path exists and is not a socket")
    if (found !== undefined) {
      const inUse = Object.assign(new Error("in use"), { code: "EADDRINUSE" })
      const state = yield* Effect.orElseSucceed(probeSocket(path), () => "stale")
      if (state === "alive") return yield* listenFailed(options, inUse)
      yield* attempt(options, () => unlinkSync(path))
    }
    const listener = yield* listen
    yield* attempt(options, () => {
      if (options.unixMode !== undefined) chmodSync(path, options.unixMode)
    })
    const ours = inode(path)
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        if (ours !== undefined && inode(path) === ours) unlinkSync(path)
      })
    )
    return listener
  })
}

/** Listens on a socket file that only this user and root can open, until the scope ends. */
export const listenPrivately = Effect.fnUntraced(function* <S>(tcp: Tcp, path: string, handlers: TcpHandlers<S>) {
  const options = { address: `unix:${path}`, port: 0, backlog: 511, unixMode: 0o600 }
  if (!isWindows) return yield* Effect.asVoid(tcp.listen(options, handlers))
  const pipe = newPipeName()
  yield* tcp.listen({ ...options, address: `unix:${pipe}` }, handlers)
  yield* Effect.acquireRelease(attempt(options, () => publishPipe(pipe, path)), (remove) => Effect.sync(remove))
})
