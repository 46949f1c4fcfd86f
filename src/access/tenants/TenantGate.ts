// Turns the result of a login into the client's tenant and user name, for MQTT and HTTP alike. It follows the chain of
// authenticators, so it also holds for cached results.
// Invariant: a client whose tenant is in doubt is refused. So is one whose source may not name its tenant.
import type { PeerCertificate } from "../../base/platform/Tcp.ts"
import { mayName, operator, outsideTenants } from "../../config/grants.ts"
import type { Settings } from "../../config/Settings.ts"
import { isTenantName, qualifiedUserName, type TenantKey, tenantKey, tenantNameOf } from "../../config/tenantNames.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { type MqttRefusal, ReasonCode } from "../../mqtt/ReasonCode.ts"
import { tenantNotCreated, tenantsCreated } from "../alerts.ts"
import type { Allow } from "../authentication/Authenticator.ts"
import type { Subject } from "../rules/Rule.ts"
import { isStoredLogin } from "../users/User.ts"
import type { UserDatabase } from "../users/UserDatabase.ts"
import type { ClientCas } from "./ClientCas.ts"
import { hasLoggedIn } from "./fence.ts"
import { listenersAmongTenants, mountRefusal } from "./sharedMounts.ts"
import { grantOf, pluginsGrant, type SourceGrant, trustsCertificates } from "./sourceGrants.ts"
import type { Tenants } from "./Tenants.ts"
import { namesTenants } from "./namesTenants.ts"

export type Identity = Pick<Subject, "tenant" | "tenantSource" | "userName">

export interface Login extends Pick<Allow, "source" | "tenant" | "tenantKey" | "tenantSource"> {
  readonly by: string
  /** The checked name, as its source spells it. */
  readonly userName: string | undefined
  readonly listener: string
  readonly certificate: PeerCertificate | undefined
}

interface GateParts {
  readonly cas: ClientCas
  readonly tenants: Tenants
  readonly users: Pick<UserDatabase, "find">
  readonly settings: () => Settings
  readonly log: EventLog
  /** In ms since 1970. */
  readonly systemTime: () => number
}

/** A source has named a tenant. `key` is set if the name holds for one generation only. */
interface Named {
  readonly name: string
  readonly key?: TenantKey | undefined
}

/** The client has proved who it is, so it may know why it is refused. */
export const suspended: MqttRefusal = {
  reasonCode: ReasonCode.Banned,
  reason: "the tenant is suspended",
  blame: "nobody"
}

const refuse = (reason: string, reasonCode: number = ReasonCode.NotAuthorized): MqttRefusal => ({
  reasonCode,
  reason,
  reasonForClient: "the login names no valid tenant"
})

const removed: MqttRefusal = { ...refuse("its tenant was removed"), blame: "nobody" }

const unlessGranted = ({ grant, key }: SourceGrant, name: string): MqttRefusal | undefined =>
  mayName(grant, name) ? undefined : refuse(`${key} does not allow it the tenant ${JSON.stringify(name.slice(0, 100))}`)

const pluginSource = "plugin"

export class TenantGate {
  private readonly parts: GateParts
  private sourcesIn: { readonly settings: Settings; readonly areSet: boolean } | undefined = undefined

  constructor(parts: GateParts) {
    this.parts = parts
  }

  /** False if no client can have a tenant. */
  get isInUse(): boolean {
    const settings = this.parts.settings()
    if (this.sourcesIn?.settings !== settings) this.sourcesIn = { settings, areSet: namesTenants(settings) }
    return this.sourcesIn.areSet || this.parts.tenants.wereUsed
  }

  identify(login: Login): Identity | MqttRefusal {
    const { by, certificate, listener, tenant: name, tenantKey: key, tenantSource, userName } = login
    if (name === undefined && certificate?.tenantGeneration === undefined && !this.isInUse) return { userName }
    const certified = this.tenantOfCertificate(listener, certificate)
    if (certified !== undefined && "reasonCode" in certified) return certified
    if (certificate !== undefined && certified !== undefined && this.isCaInDoubt(listener, certificate)) {
      return refuse(`several CAs name tenants, so listeners.${listener}.allowed_tenants has to give each its own`)
    }
    if (name !== undefined) {
      return certified !== undefined && certified.name !== name
        ? refuse(`its certificate names another tenant than ${by}`)
        : unlessGranted(grantOf(this.parts.settings(), login), name) ??
          this.enter({ name, key: key ?? certified?.key }, userName, tenantSource)
    }
    if (certified !== undefined) return this.move(login, certified, "its certificate")
    if (this.fieldOf(listener) !== "none") {
      return refuse(`it has no certificate, which listeners.${listener}.certificate_tenant needs`)
    }
    return this.refusalOfName(login) ?? { userName }
  }

  /** Returns `Subject.source` for a client whose only login is its certificate. */
  sourceOf(by: string | undefined, { chain }: PeerCertificate): string | undefined {
    return trustsCertificates(by) ? this.parts.cas.sourceOf(chain) : undefined
  }

  /** True if the plugins have to name the tenant of this client. */
  needsPlugin({ listener = "", tenant }: Pick<Subject, "listener" | "tenant">): boolean {
    return tenant === undefined && this.parts.settings().tenants.fromPlugins.includes(listener)
  }

  /** `name` is the tenant that `onConnect` has returned. */
  afterPlugins(subject: Subject, name: string | undefined): Identity | MqttRefusal {
    const { by = "", listener = "", tenant, userName } = subject
    if (this.needsPlugin(subject)) {
      if (name === undefined) return refuse("no plugin has named its tenant (tenants.from_plugins)")
      if (!hasLoggedIn(subject)) return refuse("a plugin has named a tenant, but the client has not logged in")
      return unlessGranted(pluginsGrant(this.parts.settings()), name) ??
        this.move({ by, userName }, { name }, "a plugin", pluginSource)
    }
    if (name === undefined || (tenant !== undefined && tenantNameOf(tenant) === name)) return subject
    return refuse(
      tenant === undefined
        ? `a plugin has named a tenant, but tenants.from_plugins lacks the listener ${listener}`
        : "a plugin has named another tenant than the login"
    )
  }

  /** Says why the clients, keys and accounts of this tenant are refused now. */
  refusalOf(tenant: TenantKey | undefined): MqttRefusal | undefined {
    if (tenant === undefined) return undefined
    const { tenants } = this.parts
    if (!tenants.isCurrent(tenant)) return removed
    return tenants.find(tenantNameOf(tenant))?.isSuspended === true ? suspended : undefined
  }

  /** Also refuses a client without a tenant whose source has to name one, or whose mount point would lead into one. */
  refusalAt(subject: Subject, mountpoint: string): MqttRefusal | undefined {
    if (subject.tenant !== undefined) return this.refusalOf(subject.tenant)
    const { grant, key } = grantOf(this.parts.settings(), subject)
    if (!mayName(grant, operator) && !mayName(grant, outsideTenants)) {
      return refuse(`it has no tenant, and ${key} has neither "${operator}" nor "${outsideTenants}"`)
    }
    return mountpoint === "" ? undefined : mountRefusal(this.parts.tenants, this.parts.settings(), subject, mountpoint)
  }

  /**
   * Says whether these settings would give a connected client another tenant by its certificate or by a plugin.
   * `Authentication.keepsTenant` says that for its authenticator.
   */
  isMisplaced(subject: Subject, certificate: PeerCertificate | undefined, settings = this.parts.settings()): boolean {
    const { listener = "", tenant, tenantSource } = subject
    if (tenant !== undefined && tenantSource !== certificateSource) {
      const { grant } = tenantSource === pluginSource ? pluginsGrant(settings) : grantOf(settings, subject)
      if (!mayName(grant, tenantNameOf(tenant))) return true
    }
    const asksPlugins = settings.tenants.fromPlugins.includes(listener)
    if (tenantSource === pluginSource) return !asksPlugins || this.fieldOf(listener, settings) !== "none"
    const certified = this.tenantOfCertificate(listener, certificate, settings)
    if (certified !== undefined) return !("name" in certified) || certified.name !== (tenant && tenantNameOf(tenant))
    if (tenant === undefined) return asksPlugins || this.fieldOf(listener, settings) !== "none"
    return tenantSource === certificateSource
  }

  private fieldOf(listener: string, { listeners } = this.parts.settings()) {
    return listeners.find(({ name }) => name === listener)?.certificateTenant ?? "none"
  }

  /** Only a login asks this. So a further CA in the file of a listener disconnects nobody. */
  private isCaInDoubt(listener: string, { chain }: PeerCertificate): boolean {
    const { cas } = this.parts
    const settings = this.parts.settings()
    return settings.listeners.find(({ name }) => name === listener)?.allowedTenants.length === 0 &&
      cas.sourceOf(chain) !== undefined && cas.areSeveral(settings)
  }

  /** A certificate that the broker has issued for a tenant names it on every listener. */
  private tenantOfCertificate(
    listener: string,
    certificate: PeerCertificate | undefined,
    settings = this.parts.settings()
  ): Named | MqttRefusal | undefined {
    if (certificate === undefined) return undefined
    const { chain, organization, tenantGeneration: mark, unit } = certificate
    const source = this.parts.cas.sourceOf(chain)
    const tenantGeneration = source === undefined ? mark : undefined
    const field = tenantGeneration === undefined ? this.fieldOf(listener, settings) : "o"
    if (field === "none") {
      return mark === undefined
        ? undefined
        : refuse("its certificate has the mark of a tenant, but no CA of this broker has issued it")
    }
    const name = field === "o" ? organization : unit
    if (typeof name !== "string") {
      return refuse(
        `its certificate has ${name === null ? "more than one" : "no"} ${field.toUpperCase()} for the tenant`
      )
    }
    return unlessGranted(grantOf(settings, { listener, source }), name) ??
      { name, key: tenantGeneration === undefined ? undefined : tenantKey(name, tenantGeneration) }
  }

  /** The authenticator has named no tenant, but `source` does. */
  private move(
    { by, userName }: Pick<Login, "by" | "userName">,
    named: Named,
    source: string,
    tenantSource = certificateSource
  ): Identity | MqttRefusal {
    // It would become the tenant's user of the same name.
    if (isStoredLogin(by)) {
      return refuse(`${source} names a tenant, but its stored user has none`)
    }
    return this.enter(named, userName, tenantSource)
  }

  private enter(
    { key, name }: Named,
    given: string | undefined,
    tenantSource: string | undefined
  ): Identity | MqttRefusal {
    const { tenants, users } = this.parts
    if (!isTenantName(name)) return refuse(`${JSON.stringify(name.slice(0, 100))} cannot be the name of a tenant`)
    const userName = given === undefined ? undefined : qualifiedUserName(name, given)
    const stored = userName === undefined ? undefined : users.find(userName)
    if (stored !== undefined && stored.tenant === undefined) {
      return refuse(`a stored user without a tenant has the name ${userName}`)
    }
    const tenant = key ?? tenants.keyOf(name) ?? this.create(name)
    if (typeof tenant !== "string") return tenant
    return this.refusalOf(tenant) ?? { tenant, userName, ...tenantSource !== undefined && { tenantSource } }
  }

  private create(name: string): TenantKey | MqttRefusal {
    const { log, systemTime, tenants } = this.parts
    const settings = this.parts.settings()
    if (tenants.recordOf(name) !== undefined) return removed
    if (!settings.tenants.createsAtLogin) return refuse(`there is no tenant ${name}`)
    const [shared] = listenersAmongTenants(settings, name)
    const obstacle = tenants.size >= settings.tenants.createUpTo
      ? "tenants.create_up_to is reached"
      : tenants.isFull
      ? "tenants.max_tenants is reached"
      : shared && `listeners.${shared.name}.mountpoint may lead other clients to its topics`
    if (obstacle !== undefined) {
      log.warning("tenant not created", { tenant: name, reason: `${name}: ${obstacle}` }, tenantNotCreated)
      return refuse(`the tenant ${name} is not created: ${obstacle}`, ReasonCode.QuotaExceeded)
    }
    tenants.put({ name, generation: 1, createdAt: systemTime(), isSuspended: false, quotas: {}, isAutomatic: true })
    log.about(name, "warning", "tenant created by its first login", {
      tenant: name,
      reason: `a client has named ${name}`
    }, tenantsCreated)
    return tenantKey(name, 1)
  }

  /** Access rules and bans could not tell such a client from the tenant's user. A stored user keeps its name. */
  private refusalOfName({ by, userName }: Login): MqttRefusal | undefined {
    const name = this.parts.tenants.claimedBy(userName)
    if (name === undefined || isStoredLogin(by)) return undefined
    return refuse(`its user name belongs to the tenant ${name}, but ${by} has named no tenant`)
  }
}

const certificateSource = "certificate"

/** False if a certificate or a plugin has named the tenant, or nobody. */
export const isNamedByAuthenticator = ({ tenant, tenantSource }: Identity): boolean =>
  tenant !== undefined && tenantSource !== certificateSource && tenantSource !== pluginSource
