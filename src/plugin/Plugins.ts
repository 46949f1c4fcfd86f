// Loads all plugins of this node from their directory, at the start and after a reload. An administrator can also load
// single plugins. Invariants: a new version is ready before the old one ends. A plugin with a fault changes nothing for
// the others.
import type { Settings } from "../config/Settings.ts"
import type { ConnectionServices } from "../connection/ConnectionServices.ts"
import { Message } from "../mqtt/Message.ts"
import { reasonName } from "../mqtt/ReasonCode.ts"
import { excessOf, type MessageLimits, messageLimitsOf } from "../publish/messageLimits.ts"
import { PublishQueue } from "../publish/PublishQueue.ts"
import { Answer, brokerSource } from "../publish/Source.ts"
import type { Deed } from "./calls.ts"
import { useForClients } from "./ClientJudge.ts"
import { HostedPlugin } from "./HostedPlugin.ts"
import { InProcessHost } from "./InProcessHost.ts"
import { MessageJudge } from "./MessageJudge.ts"
import { openGuardWarning } from "./openGuardWarning.ts"
import type { HostEvents, PluginHost } from "./PluginHost.ts"
import { findPlugins } from "./pluginFiles.ts"
import { PluginStates } from "./PluginStates.ts"
import { newTally, type PluginStatus, type PluginTally } from "./PluginStatus.ts"
import { startOf } from "./startOf.ts"
import { ThreadHost } from "./ThreadHost.ts"

export interface PluginsParts {
  readonly services: ConnectionServices
}

interface Entry {
  readonly name: string
  readonly tally: PluginTally
  inProcess: boolean
  current: HostedPlugin | undefined
  /** Why its file cannot be loaded. It is "" if there is no fault. */
  fault: string
}

const publishCapacity = 10_000

export class Plugins {
  readonly states: PluginStates
  private readonly parts: PluginsParts
  private readonly entries = new Map<string, Entry>()
  private readonly judge: MessageJudge
  private readonly queue: PublishQueue
  private settings: Settings
  private limits: MessageLimits
  /** Changes come one after the other. */
  private last: Promise<unknown> = Promise.resolve()

  constructor(parts: PluginsParts) {
    const { services } = this.parts = parts
    const { journal, log, scheduler, settings, topics } = services
    this.settings = settings
    this.limits = messageLimitsOf(settings)
    this.states = new PluginStates(journal)
    this.queue = new PublishQueue(services, { ...brokerSource, answer: Answer.ReasonCode }, publishCapacity)
    this.judge = new MessageJudge({
      topics,
      limits: () => this.limits,
      toSystemTime: (at) => scheduler.clock.toSystemTime(at),
      refused: (plugin, { publisher, topic }, reason) =>
        log.about(publisher, "warning", "message refused by a plugin", { client_id: publisher, topic, plugin, reason })
    })
  }

  /** Loads all plugins of the directory. Returns the faults, one line each. */
  apply(settings: Settings): Promise<ReadonlyArray<string>> {
    return this.inOrder(async () => {
      this.settings = settings
      this.limits = messageLimitsOf(settings)
      const { faults, files } = await findPlugins(settings.plugins.directory)
      for (const [name, entry] of this.entries) {
        if (files.has(name)) continue
        this.entries.delete(name)
        this.arrange()
        entry.current?.retire()
      }
      const found = await Promise.all([...files].map(([name, file]) => this.renew(name, file)))
      return [...faults, ...found.filter((fault) => fault !== undefined)]
    })
  }

  /** Loads a plugin, or reloads it if it is running. Returns its fault, or null if there is no such file. */
  load(name: string): Promise<string | undefined | null> {
    return this.inOrder(async () => {
      const file = (await findPlugins(this.settings.plugins.directory)).files.get(name)
      if (file === undefined) return null
      this.states.setUnloaded(name, false)
      return this.renew(name, file)
    })
  }

  /** The plugin stays unloaded until it is loaded by name. Returns false if there is no such plugin. */
  unload(name: string): Promise<boolean> {
    return this.inOrder(async () => {
      const entry = this.entries.get(name)
      if (entry === undefined) return false
      this.states.setUnloaded(name, true)
      const { current } = entry
      entry.current = undefined
      entry.fault = ""
      this.arrange()
      current?.retire()
      return true
    })
  }

  list(): ReadonlyArray<PluginStatus> {
    return [...this.entries.values()].toSorted(byName).map((entry) => this.statusOf(entry))
  }

  /** Ends all threads. */
  end(): void {
    for (const { current } of this.entries.values()) current?.end()
  }

  private inOrder<A>(change: () => Promise<A>): Promise<A> {
    const result = this.last.then(change)
    this.last = result.catch(() => {})
    return result
  }

  private statusOf({ current, fault, inProcess, name, tally }: Entry): PluginStatus {
    const ofFile = fault === "" || current === undefined ? fault : `the new version has a fault: ${fault}`
    return {
      name,
      version: current?.facts.version ?? "",
      description: current?.facts.description ?? "",
      state: current === undefined
        ? this.states.isUnloaded(name) ? "unloaded" : "faulty"
        : current.isOff
        ? "off"
        : "running",
      reason: current?.trouble || ofFile,
      inProcess,
      topics: current?.facts.topics ?? [],
      hooks: current?.facts.hooks ?? [],
      results: { ...tally }
    }
  }

  /** Returns the fault of the file, if it has one. In that case the former version keeps running. */
  private async renew(name: string, file: string): Promise<string | undefined> {
    let entry = this.entries.get(name)
    if (entry === undefined) {
      entry = { name, tally: newTally(), inProcess: false, current: undefined, fault: "" }
      this.entries.set(name, entry)
    }
    if (this.states.isUnloaded(name)) return undefined
    const { log } = this.parts.services
    const before = entry.current
    try {
      entry.current = await this.open(entry, file)
    } catch (error) {
      entry.fault = error instanceof Error ? error.message : String(error)
      return `plugin ${name}: ${file}: ${entry.fault}`
    }
    entry.fault = ""
    this.arrange()
    if (before !== undefined) before.successor = entry.current
    before?.retire()
    log.answer("info", "plugin loaded", { plugin: name, version: entry.current.facts.version || undefined })
    const warning = openGuardWarning(name, entry.current.facts, this.settings.plugins)
    if (warning !== undefined) {
      log.answer("warning", "plugin lets everybody pass if it fails", { plugin: name, warning })
    }
    return undefined
  }

  private async open(entry: Entry, file: string): Promise<HostedPlugin> {
    const { name, tally } = entry
    const { settings } = this
    const { plugin_settings, plugins } = settings
    const inProcess = plugin_settings.find((one) => one.name === name)?.inProcess === true
    const start = () => startOf(settings, name, file, this.states.of(name))
    const made: { plugin: HostedPlugin | undefined } = { plugin: undefined }
    const events: HostEvents = {
      deed: (deed) => this.carryOut(name, deed),
      crashed: (reason) => made.plugin?.failed(reason),
      gone: (reason) => made.plugin?.gone(reason),
      back: () => made.plugin?.back()
    }
    const host: PluginHost = inProcess
      ? await InProcessHost.open(start(), events)
      : await ThreadHost.open(start, plugins.timeLimitMillis, events)
    entry.inProcess = inProcess
    const { log } = this.parts.services
    return made.plugin = new HostedPlugin({ name, policies: plugins, tally, log }, host)
  }

  /** Installs the plugins in the hooks of the broker. */
  private arrange(): void {
    const { clientHooks, log, publish } = this.parts.services
    const active = [...this.entries.values()].toSorted(byName).flatMap(({ current }) => current ?? [])
    this.judge.use(active, this.settings.plugins.batchSize)
    publish.hooks.messages = this.judge.isWanted ? this.judge : null
    useForClients(
      clientHooks,
      active,
      (plugin, { clientId }, topicFilter, reason) =>
        log.about(clientId, "warning", "subscription refused by a plugin", {
          client_id: clientId,
          topic_filter: topicFilter,
          plugin,
          reason
        })
    )
  }

  private carryOut(name: string, deed: Deed): void {
    const { log, scheduler } = this.parts.services
    switch (deed._tag) {
      case "Log":
        // Each plugin has its own log message, so that a noisy plugin cannot suppress the lines of other plugins.
        return log[deed.level](`plugin ${name}`, { text: deed.text })
      case "State":
        return this.states.set(name, deed.key, deed.json)
      case "Publish":
        return scheduler.enqueue({ run: () => this.publish(name, deed) })
    }
  }

  private publish(plugin: string, { payload, qos, retain, topic }: Extract<Deed, { readonly _tag: "Publish" }>): void {
    const { counters, log, scheduler: { now } } = this.parts.services
    const refused = (reason: string): void =>
      log.about(plugin, "warning", "message of a plugin refused", { plugin, topic, reason })
    const message = Message.make({ topic, payload, qos, retain, publisher: `plugin:${plugin}`, properties: null, now })
    const excess = excessOf(message, this.limits)
    if (excess !== undefined) {
      counters.messages_refused_total++
      return refused(excess)
    }
    this.judge.passes(message)
    this.queue.push(message, ({ reasonCode }) => {
      if (reasonCode >= 0x80) refused(reasonName(reasonCode))
    })
  }
}

const byName = (one: Entry, other: Entry): number => one.name < other.name ? -1 : 1
