// Combines what the nodes of a cluster, or the workers of a node, know about their plugins. Each node or worker runs
// its own plugins. The calls are added up, and the node with the most trouble decides the state. Pure.
import type { ListedPlugin, PluginsList } from "../pluginsApi.ts"
import type { All } from "../../manage/combining.ts"

const trouble: { readonly [State in ListedPlugin["state"]]: number } = { running: 0, unloaded: 1, off: 2, faulty: 3 }

export const combinedPlugins = (all: All<PluginsList>): PluginsList => {
  const byName = new Map<string, ListedPlugin>()
  for (const { node, plugins } of all) {
    for (const plugin of plugins) {
      const reason = plugin.reason === "" || all.length === 1 ? plugin.reason : `${node}: ${plugin.reason}`
      const before = byName.get(plugin.name)
      const one = { ...plugin, reason }
      byName.set(plugin.name, before === undefined ? one : joined(before, one))
    }
  }
  return { node: all[0].node, plugins: [...byName.values()] }
}

const joined = (one: ListedPlugin, other: ListedPlugin): ListedPlugin => {
  const worse = trouble[other.state] > trouble[one.state] || (one.reason === "" && other.state === one.state)
    ? other
    : one
  const results = Object.keys({ ...one.results, ...other.results })
    .map((result) => [result, (one.results[result] ?? 0) + (other.results[result] ?? 0)])
  return { ...worse, results: Object.fromEntries(results) }
}
