// Proves with real agents, MinIO and a real registry that only a release that was healthy at the first site reaches the
// others. Needs root.
import { writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import type { FleetItem, FleetStatus } from '../../../src/api/fleet-resources.ts'
import { gateway } from '../../../src/lab/addresses.ts'
import { labCloudConfig } from '../../../src/lab/cloud-config.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { installHost } from '../../../src/lab/machine/disk.ts'
import { run } from '../../../src/lab/run.ts'
import { newNetwork } from '../../../src/client/operator.ts'
import { scratchDirectory } from '../../../src/system/disposable.ts'
import { startMinio } from '../../support/minio.ts'
import { withLab } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { configure } from '../support/gater.ts'
import { isSkipped, skipNote } from '../support/obstacle.ts'
import { atGateway, registryFor } from '../support/registry.ts'
import { imageIn, versionOn } from '../support/rollout.ts'

const patience = { timeout: 180_000 * timeFactor, interval: 3_000 }
const interval = { status_interval: `${8 * timeFactor}s` }

interface FleetOperator {
  /** Its exit code, and all that it prints. */
  readonly fleet: (words: string) => Promise<string>
  readonly itemOf: (site: string) => Promise<FleetItem>
}

/** `muster fleet` at the gateway. */
export function operatorOf(lab: Lab, variables: Readonly<Record<string, string>> = {}): FleetOperator {
  const file = ['--file', join(lab.state.directory, 'fleet.json')]
  const start = (words: string) =>
    run([...atGateway(lab), ...lab.state.program, 'fleet', ...words.split(' '), ...file], {
      environment: { ...process.env, ...variables },
    })
  return {
    fleet: (words: string): Promise<string> =>
      start(words).then(({ code, stdout, stderr }) => `${code} ${stdout}${stderr}`),
    itemOf: async (site: string): Promise<FleetItem> =>
      (JSON.parse((await start('status -o json')).stdout) as FleetStatus).items.find(
        ({ name }) => name === site,
      )!,
  }
}

export function promotions(): void {
  it.skipIf(isSkipped)(
    `promotes only what the first of three sites has run healthily${skipNote}`,
    async () => {
      using scratch = scratchDirectory(join(tmpdir(), 'muster-fleet-'))
      const image = imageIn(scratch.path, '1')
      await withLab({ name: 'fleet', nodes: 3, image, startAgents: false }, async (lab) => {
        await using bucket = await startMinio(`${gateway.address4}:9000`, atGateway(lab))
        await using registry = await registryFor(lab)
        const { fleet, itemOf } = operatorOf(lab, {
          ...bucket.environment,
          DOCKER_CONFIG: registry.dockerConfig,
        })
        const channel = (tag: string): string => `oci:${registry.host}/os:${tag}`
        const promote = (time: string): Promise<string> =>
          fleet(`promote ${channel('canary')} stable --healthy-for ${time}`)
        const moves = (): number =>
          registry.requests().filter(({ method, path }) => method === 'PUT' && path.endsWith('/stable'))
            .length
        const healthyMs = async (): Promise<number> => (await itemOf('berlin')).status!.releases[0]!.healthyMs
        const sites = ['berlin', 'lisbon', 'oslo'].map((name, at) => ({
          name,
          host: lab.hosts[at]!,
          tag: at === 0 ? 'canary' : 'stable',
          path: join(scratch.path, name),
        }))
        for (const { name, host, tag, path } of sites) {
          const { token, operatorKey } = newNetwork({ name })
          const more = `  backup: ${JSON.stringify({ s3: bucket.block, ...interval })}\n`
          const cloudConfig = labCloudConfig({
            token,
            expect: 1,
            controlPlane: 1,
            mdns: false,
            peers: [],
            more,
          })
          writeFileSync(`${path}.key`, operatorKey.privateKeyText, { mode: 0o600 })
          writeFileSync(`${path}.yaml`, cloudConfig)
          configure(lab, host.name, cloudConfig)
          installHost(host.root, { image, cloudConfig })
          expect(await fleet(`add ${path}.yaml --channel ${tag}`)).toMatch(/^0 /)
        }
        await Promise.all(sites.map(({ host }) => lab.start(host.name)))
        for (const tag of ['canary', 'stable']) await registry.push(image, channel(tag))
        await expect.poll(() => fleet('status'), patience).toContain('3 sites: 3 healthy.')
        for (const { host, tag, path } of sites) {
          const words = `muster rollout start --image ${channel(tag)} --follow --poll-interval 5s --operator-key ${path}.key`
          await expect.poll(() => lab.exec(host.name, words.split(' ')), patience).toMatchObject({ code: 0 })
        }

        await registry.push(imageIn(scratch.path, '2', { faults: { 0: 'panic' } }), channel('canary'))
        await expect
          .poll(() => promote('1s'), patience)
          .toMatch(/^3 .*image 2[^]*berlin is degraded\. RolloutHalted/)
        process.stdout.write(await fleet('status'))

        await registry.push(imageIn(scratch.path, '3'), channel('canary'))
        await expect.poll(() => promote('20s --dry-run'), patience).toContain('Would promote image 3')
        expect(await promote('1h')).toMatch(/^3 [^]*berlin has been healthy with it for \d+s of 1h/)

        await lab.kill('h1')
        await expect.poll(() => itemOf('berlin'), patience).toMatchObject({ state: 'silent' })
        expect(await promote('20s')).toMatch(/^3 [^]*berlin is silent/)
        expect([moves(), versionOn(lab, 'h2'), versionOn(lab, 'h3')]).toEqual([1, '1', '1'])

        await lab.start('h1')
        await expect.poll(() => itemOf('berlin'), patience).toMatchObject({ state: 'healthy' })
        expect(await healthyMs(), 'a restart of the agent keeps the healthy time').toBeGreaterThanOrEqual(
          20_000,
        )
        await expect.poll(() => promote('20s'), patience).toMatch(/^0 Promoted image 3 to stable/)
        await expect
          .poll(() => fleet('status'), patience)
          .toMatch(/^0 .*\n(\w+ +healthy .* image 3 +(now|\d+[sm]) .*\n){3}/)
        expect([moves(), versionOn(lab, 'h2'), versionOn(lab, 'h3')]).toEqual([2, '3', '3'])
        process.stdout.write(await fleet('status -o wide'))
      })
    },
    900_000 * timeFactor,
  )
}
