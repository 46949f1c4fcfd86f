// Tells a user who has typed an unknown subcommand what to type instead. Pure.
import type { Command } from "effect/cli"
import { nearest } from "../config/suggest.ts"
import { usersAdvice } from "../manage/users/advice.ts"

type Path = ReadonlyArray<string>

const stopAdvice = [
  "To stop the broker, press Ctrl+C in its terminal, or send SIGTERM to the process that emqttd status names.",
  "If it runs as a service, stop that, as in: systemctl stop emqttd, or docker stop CONTAINER"
]

const restartAdvice = [
  "To apply changed settings without a restart, run: emqttd ctl reload",
  "To restart the broker, restart its service, as in: systemctl restart emqttd, or docker restart CONTAINER"
]

const startAdvice = ["To start the broker, run emqttd without a subcommand, or as a service: systemctl start emqttd"]

/** These words are about the broker as a whole, so a command such as `ctl listeners stop` would be the wrong hint. */
const aboutBroker = new Map([
  ...["stop", "shutdown", "quit", "exit", "kill"].map((word) => [word, stopAdvice] as const),
  ...["restart", "reboot"].map((word) => [word, restartAdvice] as const),
  ...["start", "run", "serve"].map((word) => [word, startAdvice] as const)
])

/** Other programs have these names for the same thing. */
const synonyms: ReadonlyArray<ReadonlyArray<string>> = [
  ["pub", "publish", "send"],
  ["sub", "subscribe"],
  ["passwd", "password"],
  ["status", "health", "info"],
  ["list", "ls"],
  ["show", "get", "info"],
  ["add", "create", "new"],
  ["delete", "remove", "rm", "del"],
  ["kick", "disconnect"],
  ["config", "settings"],
  ["alerts", "alarms", "attention"]
]

const pathsOf = (command: Command.Command.Any, parent: Path = []): ReadonlyArray<Path> => {
  const path = [...parent, command.name]
  const below = command.subcommands.flatMap(({ commands }) => commands)
  return [path, ...below.flatMap((one) => pathsOf(one, path))]
}

const nameOf = (path: Path): string => path.at(-1) ?? ""

const isSame = (one: Path, other: Path): boolean => one.join(" ") === other.join(" ")

/** `emqttd` and `emqttd ctl`. People mix them up, and leave out the group of a command. */
const isTop = (path: Path): boolean => path.length === 1 || isSame(path.slice(1), ["ctl"])

/** Returns the commands that the user may have meant. Those of another group have their whole path. */
const meantCommands = (all: ReadonlyArray<Path>, parent: Path, word: string): ReadonlyArray<string> => {
  const namesBelow = (group: Path) => all.filter((path) => isSame(path.slice(0, -1), group)).map(nameOf)
  const alike = synonyms.filter((words) => words.includes(word)).flat()
  const synonym = namesBelow(parent).find((name) => name === word || alike.includes(name))
  if (synonym !== undefined) return [synonym]

  const named = all.filter((path) => nameOf(path) === word && (isTop(parent) || path.at(-2) === nameOf(parent)))
  const onTop = named.filter((path) => isTop(path.slice(0, -1)))
  const elsewhere = onTop.length > 0 ? onTop : named
  // A word such as "list" stands in too many places to be a hint.
  if (elsewhere.length > 0 && elsewhere.length <= 3) return elsewhere.map((path) => path.join(" "))

  const here = namesBelow(parent)
  const ctl = [...parent, "ctl"]
  const name = nearest(word, [...here, ...namesBelow(ctl)])
  return name === undefined ? [] : [here.includes(name) ? name : [...ctl, name].join(" ")]
}

/** Lines that follow the error of a command that sounds as if it did something else. */
export const adviceFor = (path: Path): ReadonlyArray<string> => {
  if (isTop(path.slice(0, -1))) return aboutBroker.get(nameOf(path)) ?? []
  return isSame(path.slice(1, -1), ["ctl", "users"]) ? usersAdvice.get(nameOf(path)) ?? [] : []
}

/** Returns the end of the error's line. `shortcuts` are the words that main.ts translates. */
export const suggestCommand = (
  emqttd: Command.Command.Any,
  shortcuts: ReadonlyArray<string>,
  { parent, word }: { readonly parent: Path; readonly word: string }
): string => {
  const advice = adviceFor([...parent, word])
  if (advice.length > 0) return ["", ...advice].join("\n")
  const all = [...pathsOf(emqttd), ...shortcuts.map((name) => [emqttd.name, name])]
  const meant = meantCommands(all, parent, word)
  return meant.length === 0 ? "" : `; did you mean ${meant.join(" or ")}?`
}
