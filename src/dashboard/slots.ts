// The places in the frame and in the core pages that a feature can fill from its dashboard/pages.tsx.
import type { ComponentChildren, FunctionComponent } from "preact"
import type { ClientDetails } from "../manage/clients/api.ts"
import type { ListenerStatus } from "../manage/listeners/api.ts"
import type { NewMessage } from "../manage/messages/api.ts"
import type { AlertRow } from "../metrics/AlertRow.ts"
import type { OpenDraft } from "./forms/basis.tsx"
import type { PartName } from "./state/parts.ts"
import { LazySlot, Slot } from "./state/Slot.tsx"
import type { ClientName } from "./state/tenants.ts"
import type { Fields } from "./widgets/Form.tsx"

/** Beside the name of the broker, in the first line of the page. */
export const stateLineItems = new Slot<FunctionComponent>()

/** On the last entry of the navigation's group "top". */
export const navigationBadges = new Slot<FunctionComponent>()

/** Beside the buttons of an active alert, or of several alerts of one kind. */
export const alertLinks = new Slot<FunctionComponent<{ readonly of: readonly [AlertRow, ...Array<AlertRow>] }>>()

/** Ways to log in through another site. */
export const externalLogins = new Slot<{
  /** The login form shows the view if this key is true in the response to dashboard/methods. */
  readonly name: string
  readonly View: FunctionComponent
  /** Runs when the page starts. Returns undefined unless the browser comes back from the other site. */
  readonly finish: () => Promise<void> | undefined
}>()

/** Forms of the page Access. The card of the accounts links to them. `name` stands in the address. */
export const accessForms = new Slot<
  { readonly name: string; readonly title: string; readonly View: FunctionComponent }
>()

/** overview/Overview.tsx has the positions of the core's cards. */
export const overviewCards = new Slot<FunctionComponent>()

export interface WaitingLine {
  readonly part: PartName
  readonly name: string
  readonly messages: number
}

/** Hooks for the page Queues. Each returns the queues of one part, such as the bridges. */
export const waitingLines = new Slot<() => ReadonlyArray<WaitingLine>>()

export interface SetUpLine {
  readonly part: PartName
  readonly text: string | undefined
  readonly isMissing: boolean
  readonly button: ComponentChildren
}

/** Hooks for the overview's card "Set up". overview/SetUp.tsx has the positions of the core's lines. */
export const setUpLines = new Slot<() => SetUpLine>()

/** Buttons above the values of a topic, for administrators. */
export const topicActions = new Slot<FunctionComponent<{ readonly topic: string }>>()

export interface ChartedValue {
  readonly topic: string
  /** The keys within the payload. */
  readonly path: ReadonlyArray<string>
  /** The maximum of the last interval, or the last state. */
  readonly last: number | string | undefined
}

/** Buttons below each field in the legend of a chart. */
export const chartActions = new Slot<FunctionComponent<ChartedValue>>()

export interface PublishOption {
  /** Below the core's fields. */
  readonly Fields: FunctionComponent
  /** Publishes the message in place of the form, if its fields ask for that. The result stands below the form. */
  readonly publish: (message: NewMessage, field: Fields) => Promise<ComponentChildren> | undefined
}

/** Further ways to publish from the panel of a topic. */
export const publishOptions = new LazySlot<PublishOption>()

/** Finds names for the field "tenant". Only the first fill counts. */
export const tenantSearch = new Slot<(text: string) => Promise<ReadonlyArray<string>>>()

export interface ServerIdentity {
  /** The broker's own CA in the format PEM, if clients have to trust it. */
  readonly authority?: string | null | undefined
  /** The names and addresses of the broker's machines. */
  readonly hosts?: ReadonlyArray<string> | undefined
  /** The listeners with a certificate of a public CA, each with one of its domains. */
  readonly publicListeners?: ReadonlyArray<{ readonly name: string; readonly host: string }> | undefined
}

/** A hook for the pages that explain how to connect. Only the first fill counts. */
export const serverIdentity = new Slot<() => ServerIdentity>()

export interface ListenersAddition {
  /** Above the table. */
  readonly Notes: FunctionComponent
  /** Below the core's cards. */
  readonly Cards: FunctionComponent
  /** The result of this hook renders what stands after the type of a listener. */
  readonly useBadge: () => (listener: ListenerStatus) => ComponentChildren
  /** A result replaces the form's fields for the certificate and the key, and the drafts that the form saves. */
  readonly useTlsFields: (
    listener: OpenDraft
  ) => { readonly fields: ComponentChildren; readonly drafts: readonly [OpenDraft, ...Array<OpenDraft>] } | undefined
}

export const listenersAdditions = new LazySlot<ListenersAddition>()

export interface ClientSearch {
  readonly find: string
  readonly tenant: string | undefined
  /** The key of the open client. */
  readonly current: string | undefined
  readonly noMatch: ComponentChildren
}

export interface ClientsView {
  readonly label: string
  /** Without it, the view has no search and no filter for tenants. */
  readonly searchLabel?: string
  readonly command: string
  readonly list: ComponentChildren
}

export interface ClientsAddition {
  /** Further lists. They come before the core's lists. */
  readonly views: (search: ClientSearch) => ReadonlyArray<ClientsView>
  /** Wraps the page, to show a form in its place. */
  readonly Wrapper: FunctionComponent<{ readonly children: ComponentChildren }>
}

export const clientsAdditions = new LazySlot<ClientsAddition>()

/** The details that a feature shows for a client, also for one without a session. */
export interface ClientRecord {
  /** Replaces the badge of the connection. Undefined if the feature does not know the client. */
  readonly state: ComponentChildren
  readonly error: string | undefined
  readonly lastTopic: string | undefined
  readonly firstActions: ComponentChildren
  /** The id of its connection, if that differs. Null if it has no connection of its own. */
  readonly connectsAs: string | null | undefined
  readonly lastActions: (client: ClientDetails | undefined) => ComponentChildren
  readonly summary: (client: ClientDetails | undefined) => ComponentChildren
  readonly footer: (client: ClientDetails | undefined) => ComponentChildren
}

/** Hooks for the details of a client. */
export const clientRecords = new LazySlot<(name: ClientName) => ClientRecord>()

export interface ClientSectionProps {
  readonly name: ClientName
  /** Undefined if the client has no session. */
  readonly client: ClientDetails | undefined
}

/** In the details of a client, above its events. */
export const clientSections = new LazySlot<FunctionComponent<ClientSectionProps>>()

export type ClientOrAddress = { readonly client: string; readonly tenant: string | undefined } | {
  readonly address: string
}

export interface ClientPanel {
  readonly label: string
  /** The endpoint without which the panel has no use. */
  readonly reads: string
  readonly View: FunctionComponent<{ readonly of: ClientOrAddress }>
}

/** A button in the details of a client opens each of these. One is open at a time. */
export const clientPanels = new LazySlot<ClientPanel>()
