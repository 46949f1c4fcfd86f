// A program with a broker inside, for ../library.ts. Node.js runs it as it is.
//   host.js KIND MODULE serve PORT     serves clients until it is ended
//   host.js KIND MODULE start COUNT    prints the milliseconds that each of COUNT brokers takes to listen, as JSON
import { once } from "node:events"
import { createServer } from "node:net"
import { pathToFileURL } from "node:url"

const [kind, file, job, number] = process.argv.slice(2)
const library = await import(pathToFileURL(file).href)

/** Each returns the function that closes its broker. Both brokers have their defaults. */
const starts = {
  emqttd: async (port) => (await library.createBroker({ listeners: { tcp: { port } } })).close,
  aedes: async (port) => {
    const broker = await library.Aedes.createBroker()
    const server = createServer({ noDelay: true }, broker.handle).listen(port, "127.0.0.1")
    await once(server, "listening")
    return () => new Promise((resolve) => broker.close(() => server.close(resolve)))
  }
}

if (job === "serve") await starts[kind](Number(number))
else {
  const times = []
  for (let count = 0; count < Number(number); count++) {
    const begun = performance.now()
    const close = await starts[kind](0)
    times.push(performance.now() - begun)
    await close()
  }
  console.log(JSON.stringify(times))
}
