// What the operator does before the faults begin: docs/operate/upgrade.md, and then the guide of each new feature.
import { ofOperator, tenants } from "./devices.ts"
import type { Installation } from "./Installation.ts"

export const beginOn = async ({ cluster, credentials, diary, plant }: Installation, former: string): Promise<void> => {
  diary.step("three nodes begin on the former release")
  await cluster.start(former)
  await credentials.requireCertificates()
  await plant.add("", ofOperator)
}

export const upgrade = async ({ cluster, diary, plant }: Installation): Promise<void> => {
  diary.step("the operator decides about the changed defaults")
  await cluster.set({ "access.anonymous": "nowhere" })
  for (const { name, node } of cluster.machines) {
    diary.step(`${name} is upgraded`)
    await node.stop("SIGTERM")
    await cluster.start()
    await plant.served()
  }
}

export const switchOn = async (site: Installation): Promise<void> => {
  const { backups, cluster, commands, credentials, diary, gateway, kafka, mailbox, people, plant } = site
  diary.step("the new features are switched on")
  await mailbox.switchOn(cluster)
  await backups.switchOn()
  for (const [tenant, devices] of Object.entries(tenants)) {
    await cluster.ctl(["tenants", "add", tenant])
    await plant.add(tenant, devices)
  }
  await people.switchOn()
  await cluster.ctl(["watches", "add", "machines", "--device", "press", "--device", "*/press", "--offline-for", "20s"])
  await cluster.ctl(["watches", "add", "forklifts", "--topic", "tenants/+/forklift", "--no-message-for", "1m"])
  await kafka.switchOn(cluster, Object.keys(tenants))
  await gateway.switchOn(cluster, credentials)
  await commands.switchOn()
}
