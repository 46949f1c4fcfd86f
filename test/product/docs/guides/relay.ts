// Runs a Relay as a program, in the network namespace of a guide: relay.ts FROM TO. Each is a port or a Unix socket.
import { Relay } from "../../../support/Relay.ts"

const [at, target] = process.argv.slice(2).map((place) => /^\d+$/.test(place) ? Number(place) : place)
await Relay.start(target!, { at: at! })
console.log("listening")
