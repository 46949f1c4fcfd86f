// The runtime of this process. Bun and Deno also report a version of Node.js.
const versions: Readonly<Record<string, string | undefined>> = process.versions

export const runtime = versions["bun"] !== undefined ? "bun" : versions["deno"] !== undefined ? "deno" : "node"

/** For logs, `--version` and statistics: "bun 1.4.5", "deno 2.9.5", "node 24.16.0". */
export const runtimeName: string = `${runtime} ${versions[runtime]}`
