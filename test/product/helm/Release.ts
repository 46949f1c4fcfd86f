// A release of the chart in a namespace of its own, and its objects as the API server has stored them.
import * as path from "node:path"
import { projectRoot } from "../../support/brokerCommand.ts"
import type { ApiServer } from "./ApiServer.ts"
import type { Kind, KubeObject, PodTemplate } from "./objects.ts"

export const chart = path.join(projectRoot, "packaging/helm/emqttd")

const kinds = "configmap,secret,deployment,statefulset,service,servicemonitor,pvc,poddisruptionbudget"

/** YAML takes some characters for line ends that JSON leaves as they are. */
const asYaml = (values: object): string =>
  JSON.stringify(values).replace(
    /[\x7f-\x9f\u2028\u2029]/g,
    (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, "0")}`
  )

export class Release {
  readonly name: string
  readonly namespace: string
  objects: ReadonlyArray<KubeObject> = []
  private readonly server: ApiServer

  /** The namespace warns of each pod that the Pod Security Standard "restricted" forbids. */
  constructor(server: ApiServer, namespace: string, name = "demo") {
    this.server = server
    this.namespace = namespace
    this.name = name
    const labels = { "pod-security.kubernetes.io/warn": "restricted" }
    this.create({ apiVersion: "v1", kind: "Namespace", metadata: { name: namespace, labels } })
  }

  create(object: object): void {
    this.kubectl(["create", "-f", "-"], JSON.stringify(object))
  }

  /** Values are an object, or the text of a file. */
  render(values: object | string): string {
    return this.helm(["template", this.name, chart, "-f", "-"], typeof values === "string" ? values : asYaml(values))
  }

  /** Returns the manifests. Throws for unknown and repeated fields, for invalid values, and for any warning. */
  validate(values: object | string): string {
    const manifests = this.render(values)
    const strictly = ["--dry-run=server", "--validate=strict", "--warnings-as-errors"]
    this.kubectl(["create", ...strictly, "-f", "-"], manifests)
    return manifests
  }

  /** Installs or upgrades the release. */
  install(values: object): void {
    this.helm(["upgrade", "--install", this.name, chart, "-f", "-"], asYaml(values))
    this.read()
  }

  uninstall(): void {
    this.helm(["uninstall", this.name])
    this.read()
  }

  all<K extends Kind>(kind: K): ReadonlyArray<KubeObject<K>> {
    return this.objects.filter((object): object is KubeObject & KubeObject<K> => object.kind === kind)
  }

  get<K extends Kind>(kind: K, name: string): KubeObject<K> {
    const found = this.all(kind).find(({ metadata }) => metadata.name === name)
    if (found === undefined) throw new Error(`there is no ${kind} ${name}`)
    return found
  }

  secret(name: string, key: string): string {
    const value = this.get("Secret", name).data[key]
    if (value === undefined) throw new Error(`the Secret ${name} has no key ${key}`)
    return Buffer.from(value, "base64").toString()
  }

  get workload(): KubeObject<"Deployment" | "StatefulSet"> {
    const [found] = [...this.all("Deployment"), ...this.all("StatefulSet")]
    if (found === undefined) throw new Error("the release has no pods")
    return found
  }

  get pod(): PodTemplate {
    return this.workload.spec.template
  }

  private read(): void {
    const list: { readonly items: ReadonlyArray<KubeObject> } = JSON.parse(
      this.kubectl(["get", kinds, "--selector", "owner!=helm", "-o", "json"])
    )
    this.objects = list.items
  }

  private helm(args: ReadonlyArray<string>, input?: string): string {
    return this.server.run("helm", [...args, "--namespace", this.namespace], input)
  }

  private kubectl(args: ReadonlyArray<string>, input?: string): string {
    return this.server.run("kubectl", [...args, "--namespace", this.namespace], input)
  }
}
