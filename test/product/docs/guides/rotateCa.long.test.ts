import { assert, it } from "@effect/vitest"
import { canRunGuides, Guide } from "./Guide.ts"

/** A second device connects again and again, with the files that it has at that moment. */
const fleet = `
  issue() { emqttd ctl certificates client pump && mkdir $1 && mv pump.crt pump.key $1; }
  issue pump-1; cp emqttd-ca.crt pump-1; ln -s pump-1 pump
  (while [ ! -e stop ]; do
    files=$(readlink pump)
    if emqttd pub -h broker.example.com --cafile $files/emqttd-ca.crt --cert $files/pump.crt --key $files/pump.key \\
      -t pump -m on -q 1; then echo "ok $files"; else echo refused; fi
  done >attempts 2>&1; touch stopped) &
  connects() { eventually grep -q "ok $1" attempts; }
  equip() { cp emqttd-ca.crt $1; ln -sfn $1 next; mv -T next pump; connects $1; }
  connects pump-1`

it("Rotate a CA", canRunGuides, async () => {
  const guide = new Guide("docs/guides/rotate-ca.md")
  const refusal = (command: string) => guide.shell(`if ${command}; then false; fi`)
  await guide.run("Rotate the CA for clients")
  await guide.shell(fleet)
  await guide.run("Distrust the old CA")
  assert.include(await refusal("emqttd ctl certificates ca distrust client"), "1 certificate without a successor")
  await guide.shell("issue pump-2; equip pump-2")
  await guide.run("Switch the listeners")
  await guide.shell("cp -r pump-2 pump-3; equip pump-3")
  await guide.run("Finish the rotation")
  await guide.shell("cp -r pump-2 pump-4; equip pump-4; touch stop; eventually test -e stopped")
  await guide.run("If a key has leaked")
  assert.match(await guide.shell("sort -u attempts"), /^(ok pump-\d\n){4}$/)
  await refusal("(cp emqttd-ca.crt old; cd old; meter)")
  await guide.run()
  await refusal("meter")
  await guide.shell("rm meter-17.*; emqttd ctl certificates client meter-17; meter")
})
