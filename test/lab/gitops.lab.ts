// Executes docs/guides/gitops.md with a real API server and registry, as an account that may edit only the Rollout, while a
// client uses the shop. dockerfile.lab.ts runs the page's CI job. Needs root.
import { generateKeyPairSync, type KeyObject } from 'node:crypto'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, expect } from 'vitest'
import { address4Of } from '../../src/lab/addresses.ts'
import type { Lab } from '../../src/lab/lab.ts'
import { type LabImage, writeLabImage } from '../../src/lab/machine/lab-image.ts'
import { operatorKeyOf } from '../../src/lab/operator.ts'
import { providePodTools } from '../../src/lab/pod-tools.ts'
import { run } from '../../src/lab/run.ts'
import { timeFactor } from '../support/time-factor.ts'
import { stepsOfPage } from '../vm/support/containers.ts'
import { samplesSince } from './application/shop.ts'
import { shopScenario } from './application/scenario.ts'
import { eventually } from './support/kubernetes.ts'
import { atGateway, type LabRegistry, registryFor } from './support/registry.ts'
import { rolloutUntil, startsOf, versionOn } from './support/rollout.ts'
import { rollOutBrokenImage } from './application/steps.ts'

const page = stepsOfPage('guides/gitops.md')
const timeoutMs = 900_000 * timeFactor
/** The last step waits for this to expire, so no time factor applies. */
const healthSeconds = 120
let lab: Lab
let registry: LabRegistry
afterAll(() => registry?.[Symbol.asyncDispose]())

shopScenario(
  'gitops',
  {
    bootstrap: async (created) => void (lab = created),

    async 'a delegation, and the image that already runs'() {
      registry = await registryFor(lab)
      mkdirSync(inGit('os'), { recursive: true })
      const token = await asOperator(`{ kubectl create namespace flux-system\n${step('account')} } >&2 || true
      kubectl create token os-upgrades --namespace flux-system --duration 8h`)
      await asEditor(`kubectl config set-cluster shop --server https://${address4Of(1)}:6443 --insecure-skip-tls-verify
      kubectl config set-credentials editor --token ${token.trim()}
      kubectl config set-context shop --cluster shop --user editor
      kubectl config use-context shop
      kubectl get nodes 2>&1 | grep Forbidden`)
      await push({ version: '1' })
      expect(await asOperator(step('delegate'))).toContain('from 22:00 to 04:00')
      await asOperator(step('delegate').replace('22:00-04:00', 'always'))
      writeObject('1')
      expect(await rebootsIn(() => asEditor(step('apply')))).toEqual([0, 0, 0])
      const [pattern] = JSON.parse(step('renovate')).customManagers[0].matchStrings
      expect(step('object').match(pattern)?.groups).toMatchObject({
        depName: `${registry.host}/shop/os`,
        currentValue: '1.4.0',
      })
    },

    async 'kubectl apply and kubectl wait'() {
      await push({ version: '2' })
      writeObject('2')
      const since = Date.now()
      expect(await asEditor(step('apply'))).toMatch(/os +2 +3 +3 +True +Succeeded +All nodes run image 2/)
      expect(versions()).toEqual(['2', '2', '2'])
      const samples = samplesSince(lab, since)
      expect(samples.filter((sample) => sample.page).length / samples.length).toBeGreaterThan(0.9)
    },

    async 'images that must not be rolled out'() {
      await push({ version: '90' }, generateKeyPairSync('ed25519').privateKey)
      await push({ version: '91', k3sVersion: 'v1.99.0+k3s1' })
      const reboots = await rebootsIn(async () => {
        await choose('90', /False +ImageUnsigned/)
        await choose('91', /False +VersionSkew .*upgrade to an image with v1\.\d+ first/)
        await choose('92', /False +ImageNotFound/)
        await choose('1', /False +ImageOlder .*not newer than 2/)
        await choose('$(reboot)', /False +InvalidImage/)
        await asEditor('sed s,shop/os.*,other/os:3, os/rollout.yaml | kubectl apply -f -')
        await shows(/False +OtherRepository/)
        await asEditor(
          "sed 's/name: os/name: second/' os/rollout.yaml | kubectl apply -f - 2>&1 | grep 'supported values: .os.'",
        )
        await choose('2', /os +2 +3 +3 +True/)
      })
      expect(reboots).toEqual([0, 0, 0])
      expect(registry.requests().filter(({ path }) => path.includes('other'))).toEqual([])
    },

    async 'a bad image, which is applied again and again'() {
      await push({ version: '3', faults: { 0: 'panic' } })
      expect(await rebootsIn(() => choose('3', /False +Halted/))).toEqual([0, 0, 4])
      await lab.await('ready', { timeoutMs })
      await sleep(20_000)
      const version = (): Promise<string> =>
        asEditor('kubectl get osrollout os -o jsonpath={.metadata.resourceVersion}')
      const before = await version()
      const again = 'for minute in 1 2; do kubectl apply -f os/rollout.yaml; sleep 60; done'
      expect(await rebootsIn(() => asEditor(again))).toEqual([0, 0, 0])
      expect(await version()).toBe(before)
      const reboots = await rebootsIn(async () => {
        await choose('2', /False +ImageOlder/)
        await asOperator(step('delegate').replace(/--window .*/, ''))
        await shows(/os +2 +3 +3 +True/)
        await choose('3', /False +ImageOlder/)
      })
      expect(reboots).toEqual([0, 0, 0])
    },

    async 'a hold, a revert and a deletion in the middle of a rollout'() {
      await push({ version: '4' })
      await asOperator(step('hold'))
      await choose('4', /os +4 +3 +\d +Unknown +Restarting/)
      await retried(() => asOperator('kubectl delete crd rollouts.muster.internal --wait=false'))
      await shows(
        /os +4 +3 +2 +Unknown +Held .*h2, held by the annotation muster\/hold \(database migration\).*was deleted/,
      )
      expect((await lab.exec('h1', ['muster', 'why'])).stdout.replaceAll(/\s+/g, ' ')).toContain(
        '(database migration)',
      )
      await choose('2', /False +ImageOlder/)
      await asOperator(step('release'))
      await rolloutUntil(lab, 'the revert holds h2', 60, ({ message }) =>
        message.includes('does not name this image'),
      )
      await asEditor('kubectl delete osrollout os')
      await shows(/False +ImageOlder .*was deleted/)
      await choose('4\n  suspend: true', /Unknown +Suspended/)
      expect(versions()).toEqual(['4', '2', '4'])
      await choose('4', /os +4 +3 +3 +True/)
      expect(versions()).toEqual(['4', '4', '4'])
    },

    async 'a configuration through Git, and its replay'() {
      const change = (edit: string): Promise<string> =>
        asOperator(`muster config site >site.yaml; echo '${edit}' >>site.yaml
        ${step('export').trim()} --file site.yaml\n${step('request')}`)
      await change('# first edition')
      const first = readFileSync(inGit('config/request.yaml'), 'utf8')
      expect(first + atob(first.split('request.age: ')[1]!)).not.toMatch(/first edition|token:/)
      await change('# second edition')
      writeFileSync(inGit('config/request.yaml'), first)
      await asOperator('kubectl apply --server-side -f config/request.yaml')
      await shows(/False +RequestStale/)
      for (const { name } of lab.hosts)
        expect((await lab.exec(name, ['muster', 'config', 'site'])).stdout).toContain('# second edition')
      await asOperator('kubectl delete -f config/request.yaml')
      await shows(/True +Succeeded/)
    },

    async 'a restart from the command line'() {
      const reboots = await rebootsIn(async () => {
        await asOperator('muster rollout restart --without h1 --no-wait')
        await shows(/Unknown +Restarting +Rolling out a restart/)
        await shows(/True +Succeeded +The restart is complete/)
      })
      expect(reboots).toEqual([0, 1, 1])
    },

    'an image with which k3s runs, but pods do not work': rollOutBrokenImage,
  },
  healthSeconds,
)

function step(name: string): string {
  return page.get(name)!.replaceAll('registry.example.com', registry.host).replace('edge-2', 'h2')
}

function inGit(path: string): string {
  return join(lab.state.directory, 'git', path)
}

/** On the first host, as the administrator, and with the key that a site folder would add. */
async function asOperator(script: string): Promise<string> {
  const signed = script.replaceAll(
    /muster (rollout \w+|config apply)/g,
    `$& --operator-key ${operatorKeyOf(lab.state)}`,
  )
  const { code, stdout, stderr } = await lab.exec('h1', ['sh', '-ec', `cd ${inGit('')}\n${signed}`], '', {
    timeoutMs,
  })
  expect(code, `${script}: ${stdout}${stderr}`).toBe(0)
  return stdout
}

/** On the LAN, with the account of the guide. Its API server reboots too. */
async function asEditor(script: string): Promise<string> {
  const environment = {
    PATH: `${await providePodTools(console.log)}:${process.env['PATH']}`,
    HOME: inGit(''),
  }
  const { code, stdout, stderr } = await run([...atGateway(lab), 'sh', '-ec', `cd\n${script}`], {
    environment,
    timeoutMs,
  })
  expect(code, `${script}: ${stdout}${stderr}`).toBe(0)
  return stdout
}

function retried(work: () => Promise<string>, pattern = /^/): Promise<string> {
  let last = ''
  return eventually(
    lab,
    () => `${pattern} is not in: ${last}`,
    400,
    () =>
      work().then(
        (said) => (pattern.test((last = said)) ? said : undefined),
        (error: unknown) => void (last = String(error)),
      ),
  )
}

async function shows(pattern: RegExp): Promise<void> {
  process.stdout.write(
    await retried(() => asEditor('kubectl get rollouts --no-headers --request-timeout 10s'), pattern),
  )
}

function push(image: Pick<LabImage, 'version'> & Partial<LabImage>, key?: KeyObject): Promise<void> {
  const path = inGit(`images/${image.version}`)
  writeLabImage(path, { ...image, faults: image.faults ?? {} })
  return registry.push(path, `oci:${registry.host}/shop/os:${image.version}`, key)
}

function writeObject(tag: string): void {
  writeFileSync(inGit('os/rollout.yaml'), step('object').replace('1.4.0', tag))
}

async function choose(tag: string, outcome: RegExp): Promise<void> {
  writeObject(tag)
  await asEditor('kubectl apply -f os/rollout.yaml')
  await shows(outcome)
}

function versions(): readonly string[] {
  return lab.hosts.map(({ name }) => versionOn(lab, name))
}

/** How often the hosts start during some work, in rising order. */
async function rebootsIn(work: () => Promise<unknown>): Promise<readonly number[]> {
  const before = startsOf(lab)
  await work()
  return [...startsOf(lab)].map(([host, count]) => count - before.get(host)!).toSorted((a, b) => a - b)
}
