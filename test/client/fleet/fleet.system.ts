// Proves the promotion of an application with MinIO and a real registry, and the fleet's page in a real Chromium.
import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { writeStatus } from '../../../src/adapters/backups/status-files.ts'
import type { SiteStatus } from '../../../src/api/fleet-resources.ts'
import { openPublishedPack, pushRelease } from '../../../src/apps/registry.ts'
import { readRelease } from '../../../src/apps/release.ts'
import { AppStore } from '../../../src/apps/store.ts'
import { addSites } from '../../../src/client/fleet/members.ts'
import { signIndex, verifier } from '../../../src/components/app-tools.ts'
import { freePort } from '../../../src/lab/vm/free-port.ts'
import { dockerAccess } from '../../../src/os/registry/docker-access.ts'
import { muster } from '../../cli/fake-agent.ts'
import { openPage, untilHeadline } from '../../dashboard/open-page.ts'
import { Running } from '../../dashboard/running.ts'
import { accessibilityViolations } from '../../support/browser.ts'
import { PaperFleet, releaseWith, statusWith } from '../../support/fleet.ts'
import { startMinio } from '../../support/minio.ts'
import { startRegistry, type TestRegistry } from '../../support/registry.ts'

const { signal } = new AbortController()
let registry: TestRegistry

beforeAll(async () => void (registry = await startRegistry()))
afterAll(() => registry[Symbol.asyncDispose]())

/** The channels of one application. */
function channelsOf(fleet: PaperFleet, name: string, variables: Readonly<Record<string, string>>) {
  const environment = { ...variables, DOCKER_CONFIG: registry.dockerConfig }
  const options = { access: dockerAccess(environment), signal }
  const channel = `oci:${registry.host}/${name}:canary`
  return {
    /** Returns its digest, and what a site says that has run it for two hours. */
    async push(version: string) {
      const store = await AppStore.open(join(fleet.directory, 'store'))
      const empty = {
        parts: [],
        images: [],
        helm: {},
        timeoutSeconds: 1,
        settleSeconds: 0,
        rollsBack: true,
        adopts: false,
      }
      const index = {
        ...empty,
        format: 'muster app 1',
        name,
        version,
        namespace: name,
        architectures: ['amd64'],
      } as const
      const id = await store.addMeta(signIndex(index, generateKeyPairSync('ed25519').privateKey))
      const release = await readRelease(id, store.read, verifier)
      const [, digest] = (await pushRelease(channel, release, store.read, options)).split('@')
      return {
        digest,
        releases: [releaseWith({ application: name, versions: [version], ids: [id], channel })],
      }
    },
    async promote(words: string, more = {}): Promise<string> {
      const line = `fleet promote ${channel} stable --file ${fleet.file} --healthy-for ${words}`
      const { code, stdout, stderr } = await muster(line.split(' '), { ...environment, ...more })
      return `${code} ${stdout}${stderr}`
    },
    async stable(): Promise<string | undefined> {
      await using pack = await openPublishedPack(channel.replace(/canary$/, 'stable'), options)
      return pack?.digest
    },
  }
}

it('promotes an application once the bucket proves it', async () => {
  using fleet = new PaperFleet()
  await using bucket = await startMinio(`127.0.0.1:${await freePort()}`)
  const shop = channelsOf(fleet, 'shop', bucket.environment)
  const site = fleet.site('berlin', { s3: bucket.block })
  const store = (content: Buffer): Promise<void> =>
    writeStatus(
      { name: site.object, content, writer: '' },
      { s3: bucket.target, directory: undefined },
      '',
      signal,
    )
  await addSites(fleet.file, [site.config], { channels: ['canary'] })
  const { digest, releases } = await shop.push('2.0.0')

  expect(await shop.promote('1h')).toMatch(/^3 [^]*berlin is silent/)
  await store(Buffer.alloc(600_000))
  expect(await shop.promote('1h')).toContain('larger than')
  await store(site.signed({ releases }))
  expect(await shop.promote('1h', { AWS_SECRET_ACCESS_KEY: 'wrong' })).toMatch(/^3 [^]*unreadable.*403/)
  expect(await shop.promote('24')).toContain('a time with a unit')
  expect(await shop.promote('3h')).toContain('for 2h0m of 3h0m')
  expect(await shop.promote('1h --dry-run')).toMatch(/^0 Would promote/)
  await expect(shop.stable()).rejects.toMatchObject({ code: 'ERR_REGISTRY_NOT_FOUND' })
  expect(await shop.promote('1h')).toMatch(/^0 Promoted shop 2.0.0 to stable/)
  expect(await shop.promote('1h')).toMatch(/^0 stable already has/)

  await store(site.signed(await shop.push('2.0.0-rc.1')))
  expect(await shop.promote('1h')).toContain('ERR_FLEET_DOWNGRADE')
  expect(await shop.stable()).toBe(digest)
})

it('promotes the digest that it has checked, although the first tag moves meanwhile', async () => {
  using fleet = new PaperFleet()
  await using server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const site = fleet.site('berlin', {
    s3: { endpoint, bucket: 'all', access_key_id: 'a', secret_access_key: 'b' },
  })
  const till = channelsOf(fleet, 'till', { AWS_ACCESS_KEY_ID: 'a', AWS_SECRET_ACCESS_KEY: 'b' })
  await addSites(fleet.file, [site.config], { channels: ['canary'] })
  const { digest, releases } = await till.push('1.0.0')
  server.on(
    'request',
    (_, response) => void till.push('2.0.0').then(() => response.end(site.signed({ releases }))),
  )
  expect(await till.promote('1h')).toMatch(/^0 Promoted till 1.0.0/)
  expect(await till.stable()).toBe(digest)
})

it('shows the fleet in a browser, and markup as text', async () => {
  using fleet = new PaperFleet()
  const node = '<img src=x onerror=alert(1)>'
  const nodes = statusWith().nodes.map((one, at) =>
    at === 2 ? { ...one, name: node, isOnline: false, isReady: false } : one,
  )
  const problem = {
    name: 'NodeUnreachable',
    severity: 'critical',
    node,
    message: `${node} is unreachable from edge-1.`,
    hint: 'Check its power and its cable.',
  } as const
  const reports: Record<string, Partial<SiteStatus>> = {
    berlin: {},
    ghent: { isUpdating: true },
    lisbon: { nodes, problems: [problem] },
    oslo: { timeMs: Date.now() - 10_900_000, backupMs: Date.now() - 11_000_000 },
    porto: {},
    turin: { timeMs: Date.now() - 130_000 },
  }
  for (const [name, status] of Object.entries(reports)) {
    const site = fleet.site(name)
    writeFileSync(site.path, (name === 'porto' ? fleet.site('forger') : site).signed(status))
    await addSites(fleet.file, [site.config], { channels: [name === 'berlin' ? 'canary' : 'stable'] })
  }
  await using dashboard = new Running(['fleet', 'dashboard', '--web', '--file', fleet.file])
  const page = await openPage()
  await page.goto(await dashboard.link())
  await untilHeadline(page, /3 of 6 sites need attention/, 'fleet')
  const rows = await page.locator('.fleet li').allInnerTexts()
  expect(rows.slice(0, 5).map((row) => row.replaceAll(/\s+/g, ' '))).toEqual([
    expect.stringContaining(`${problem.message} 2 of 3 online`),
    expect.stringMatching(/^oslo stable Silent .* old. Backup 3h ago Seen 3h ago$/),
    "porto stable Invalid status Its status is not signed with the site's key.",
    expect.stringContaining('Updating'),
    expect.stringContaining('berlin canary Healthy · image 1.4.0, shop 2.1.0 3 of 3 online Backup 12m ago'),
  ])
  await page.getByRole('link', { name: /lisbon/ }).click()
  await untilHeadline(page, /Degraded/, 'fleet-site')
  expect(await page.locator('main').textContent()).toContain(problem.hint)
  expect(await page.locator('main img').count()).toBe(0)
  expect(await accessibilityViolations(page)).toEqual([])
})
