// The fields of Kubernetes objects that the tests read.

export type Texts = Readonly<Record<string, string>>

interface Metadata {
  readonly name: string
  readonly labels?: Texts
  readonly annotations?: Texts
}

export interface Variable {
  readonly name: string
  readonly value?: string
  readonly valueFrom?: {
    readonly fieldRef?: { readonly fieldPath: string }
    readonly secretKeyRef?: { readonly name: string; readonly key: string }
  }
}

export interface Volume {
  readonly name: string
  readonly persistentVolumeClaim?: { readonly claimName: string }
  readonly configMap?: { readonly name: string; readonly defaultMode: number }
  readonly secret?: {
    readonly secretName: string
    readonly defaultMode: number
    readonly items?: ReadonlyArray<{ readonly key: string; readonly path: string }>
  }
}

export type ProbeName = "startupProbe" | "livenessProbe" | "readinessProbe"

export interface Container
  extends Readonly<Record<ProbeName, { readonly httpGet: { readonly path: string; readonly port: string } }>> {
  readonly image: string
  readonly env: ReadonlyArray<Variable>
  readonly ports: ReadonlyArray<{ readonly name: string; readonly containerPort: number }>
  readonly volumeMounts: ReadonlyArray<{ readonly name: string; readonly mountPath: string }>
}

export interface PodTemplate {
  readonly metadata: { readonly labels: Texts; readonly annotations: Texts }
  readonly spec: {
    readonly initContainers?: ReadonlyArray<{ readonly args: ReadonlyArray<string> }>
    readonly containers: readonly [Container]
    readonly volumes: ReadonlyArray<Volume>
    readonly securityContext: { readonly runAsUser: number; readonly runAsGroup: number; readonly fsGroup: number }
    readonly terminationGracePeriodSeconds: number
  }
}

interface Workload {
  readonly spec: {
    readonly template: PodTemplate
    readonly volumeClaimTemplates?: ReadonlyArray<{ metadata: Metadata }>
  }
}

interface Service {
  readonly spec: {
    readonly clusterIP: string
    readonly publishNotReadyAddresses?: boolean
    readonly selector: Texts
    readonly ports: ReadonlyArray<{ readonly name: string; readonly port: number; readonly targetPort: string }>
  }
}

interface SecretKey {
  readonly name: string
  readonly key: string
}

interface ServiceMonitor {
  readonly spec: {
    readonly selector: { readonly matchLabels: Texts }
    readonly endpoints: readonly [
      { readonly port: string; readonly path: string; readonly basicAuth: Record<"username" | "password", SecretKey> }
    ]
  }
}

interface Contents {
  ConfigMap: { readonly data: Texts }
  Secret: { readonly data: Texts }
  Deployment: Workload
  StatefulSet: Workload
  Service: Service
  ServiceMonitor: ServiceMonitor
  PersistentVolumeClaim: object
  PodDisruptionBudget: object
}

export type Kind = keyof Contents
export type KubeObject<K extends Kind = Kind> = Contents[K] & { readonly kind: K; readonly metadata: Metadata }

export const selects = (selector: Texts, labels: Texts = {}): boolean =>
  Object.entries(selector).every(([key, value]) => labels[key] === value)
