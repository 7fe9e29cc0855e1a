// Proves that `muster image test` of the installed package passes on three roots, and names the step at which a bad image fails.
// A root from the manual's Dockerfile becomes a running site.
import { afterAll, beforeAll, expect, it } from 'vitest'
import { Owner } from '../lab/whole/owner.ts'
import { checkDockerfile } from './any-linux/dockerfile.ts'
import { isSkipped, skipNote } from './support/obstacle.ts'
import { alteredRoot, testingRoot } from './support/roots.ts'

const owner = new Owner('any-linux', 60)
beforeAll(() => (isSkipped ? undefined : owner.install()))
afterAll(() => owner.remove())

async function tested(name: string, flags: string): Promise<string> {
  const built = await owner.run(
    `muster image build ${flags} --k3s none --signing-key publisher.key --out ${name} 2>&1`,
  )
  const said = await owner.run(
    `muster image test --iso ${name}/muster.iso --name ${name} 2>&1 || echo "exit $?"`,
  )
  process.stdout.write(said.replaceAll(/^ {2}\w.*\n/gm, ''))
  return built + said
}

const passed =
  /ok {2}install[^]*login[^]*container[^]*backup[^]*upgrade[^]*ok {2}rollback[^]*has passed.\nLeft out, because the image has no k3s/

it.skipIf(isSkipped)(`Debian 13 passes${skipNote}`, async () => {
  expect(await tested('debian', '--firmware none')).toMatch(passed)
})

it.skipIf(isSkipped)(`Debian testing passes${skipNote}`, async () => {
  expect(await tested('testing', `--from tar:${await testingRoot()}`)).toMatch(passed)
})

it.skipIf(isSkipped)(`a root with the traits of the other families passes${skipNote}`, async () => {
  const said = await tested('altered', `--from tar:${await alteredRoot()}`)
  expect(said).toMatch(
    /decompressing the kernel[^]*instead of its socket[^]*masking NetworkManager[^]*SELinux[^]*from Debian: systemd-stub/,
  )
  expect(said).toMatch(passed)
  expect(said).not.toContain('has failed')
})

it.skipIf(isSkipped)(`an image that cannot boot fails its first step, with the log${skipNote}`, async () => {
  const said = await tested('broken', '--firmware none --kernel-arguments module_blacklist=squashfs')
  expect(said).toMatch(
    /\| .*the image cannot be mounted[^]*failed the step "install": the image cannot be mounted[^]*exit 1/,
  )
  expect(await owner.run('cat broken/image-test.log')).toContain('initrd started')
})

it.skipIf(isSkipped)(`a Dockerfile becomes a running site${skipNote}`, () => checkDockerfile())
