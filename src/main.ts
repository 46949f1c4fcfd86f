// The program's entry point. `emqttd pub`, `sub` and `bench` do not load the rest of the program, so that they start
// quickly. Everything else runs the command line of cli/Emqttd.ts and exits with its exit code.
import { isClientCommand } from "./cli/client/options.ts"

const runEmqttd = async (): Promise<void> => {
  const [NodeRuntime, { main }, { chooseExitCode }] = await Promise.all([
    import("@effect/platform-node/NodeRuntime"),
    import("./cli/Emqttd.ts"),
    import("./cli/chooseExitCode.ts")
  ])
  NodeRuntime.runMain(main, { teardown: chooseExitCode })
}

const [name = "", ...words] = process.argv.slice(2)
if (isClientCommand(name)) {
  const { runClient } = await import("./cli/client/runClient.ts")
  process.exit(await runClient(name, words))
} else await runEmqttd()
