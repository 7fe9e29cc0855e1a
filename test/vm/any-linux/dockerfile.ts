// Executes docs/guides/dockerfile.md: buildah builds a root with a package and a service, an ordinary user makes it an image and pushes
// it to a real registry, and an emulated machine installs it from there. worker.vm.ts upgrades from a registry.
import { execFile } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect } from 'vitest'
import { parseDocument } from 'yaml'
import { forwardedAddress } from '../../../src/lab/vm/qemu.ts'
import type { VmLab } from '../../../src/lab/vm/vm-lab.ts'
import { startRegistry, type TestRegistry } from '../../support/registry.ts'
import { provideCosign, provideSpdxTools } from '../../support/tools.ts'
import { buildahEnvironment, provideDebian, stepsOfPage } from '../support/containers.ts'
import { patientSsh, reached, vmUntil, withVms } from '../support/machines.ts'
import { readSlots, runningVersion } from '../support/slots.ts'
import { freePort } from '../../../src/lab/vm/free-port.ts'

const top = fileURLToPath(new URL('../../..', import.meta.url))
const steps = stepsOfPage('guides/dockerfile.md')

/** What the test changes on the page: one machine, the k3s double and its packages, and no firmware. */
const changes = [
  ['--tag muster-root', '--build-arg FIRMWARE= --pull-never --tag muster-root'],
  ['--no-install-recommends socat', '--no-install-recommends etcd-client etcd-server openssl socat'],
  ['--machines 3', '--machines 1'],
  ['~/.ssh/id_ed25519.pub', 'login.pub'],
] as const

export async function checkDockerfile(): Promise<void> {
  provideDebian()
  await using registry = await startRegistry({ seenAs: forwardedAddress })
  const directory = mkdtempSync(join(tmpdir(), 'muster-dockerfile-'))
  try {
    const sshPort = await freePort()
    const shell = await prepareShell(directory, registry, sshPort)
    const step = (...names: string[]): Promise<string> => shell(names.map(textOf).join(''))
    await step('default-root', 'dockerfile', 'key', 'release', 'configure')
    await shell(`openssl pkey -in image.key -pubout -out image.pub
verify() { SSL_CERT_FILE=${registry.certificateFile} HOME=$PWD cosign verify --key "$1" --insecure-ignore-tlog "$REPOSITORY:1.0.0"; }
verify image.pub
openssl genpkey -algorithm ed25519 | openssl pkey -pubout -out other.pub
verify other.pub 2>&1 | grep 'no matching signatures'
skopeo copy --quiet --authfile docker/config.json --src-cert-dir "docker/certs.d/${registry.host}" "docker://$REPOSITORY:1.0.0" dir:pulled
mv "$(grep -l '"spdxVersion"' $(find pulled -type f -size -8M))" pulled.spdx.json
grep -q 'pkg:deb/debian/socat@' pulled.spdx.json
pyspdxtools -i pulled.spdx.json`)
    addRegistry(join(directory, 'site.yaml'), registry)
    await step('iso')

    const config = readFileSync(join(directory, 'site.yaml'), 'utf8')
    await withVms(
      {
        name: 'dockerfile',
        nodes: 1,
        iso: join(directory, 'site.iso'),
        config,
        memoryMiB: 1_536,
        start: false,
      },
      async (lab) => {
        const pulled = (): number =>
          registry.requests().reduce((sum, { method, bytes }) => sum + (method === 'GET' ? bytes : 0), 0)
        const before = pulled()
        await lab.start('m1', {
          hostPorts: { forwarded: Number(registry.host.split(':')[1]), ssh: sshPort },
        })
        await runs(lab, '1.0.0', 2)
        expect(pulled() - before).toBeGreaterThan(100e6)
        expect(await step('verify')).toContain('hello from 1.0.0')
      },
    )
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

function textOf(step: string): string {
  const text = steps.get(step)
  if (text === undefined) throw new Error(`docs/guides/dockerfile.md has no step ${step}`)
  return changes.reduce((all, [from, to]) => all.replace(from, to), text)
}

/** A shell with the page's settings. It runs `muster image` as nobody, and its ssh reaches the machine. */
async function prepareShell(
  directory: string,
  registry: TestRegistry,
  sshPort: number,
): Promise<(script: string) => Promise<string>> {
  const settings = `${textOf('settings')}
CHECKOUT=${top} REPOSITORY=${registry.host}/shop/os K3S=contract
export MUSTER_HOST=admin@127.0.0.1 DOCKER_CONFIG=$PWD/docker PATH=$PWD/bin:$PATH
muster() {
  set -- "$CHECKOUT/node_modules/.bin/node" "$CHECKOUT/src/cli/main.ts" "$@"
  [ "$3" = image ] || { "$@"; return; }
  chown -R nobody . && chown root login muster-operator.key 2>/dev/null || true
  HOME=$PWD setpriv --reuid nobody --regid nogroup --clear-groups "$@"
}
`
  const env = { ...process.env, ...buildahEnvironment() }
  const shell = async (script: string): Promise<string> => {
    const options = { cwd: directory, env, maxBuffer: 2 ** 26 }
    const { stdout } = await promisify(execFile)('bash', ['-ec', `${settings}${script}`], options)
    process.stdout.write(`${script.split('\n')[0]} …\n${stdout.slice(-1_000)}`)
    return stdout
  }
  const options = `-p ${sshPort} -i ${directory}/login ${patientSsh} -o StrictHostKeyChecking=accept-new -o UserKnownHostsFile=${directory}/known`
  await shell(`cp -r ${registry.dockerConfig} docker
ssh-keygen -q -t ed25519 -N '' -f login
printf '#!/bin/sh\\nexec %s ${options} "$@"\\n' "$(command -v ssh)" >ssh
install -D ssh bin/ssh
ln -s ${await provideCosign()} ${await provideSpdxTools()} bin`)
  return shell
}

/** The machine reaches the registry at another address, as a mirror. An emulated machine needs longer to start k3s. */
function addRegistry(path: string, registry: TestRegistry): void {
  const [ca, site] = ['/etc/rancher/k3s/registry.crt', parseDocument(readFileSync(path, 'utf8'))]
  const mirrors = `mirrors:\n  "${registry.host}":\n    endpoint: ["https://${registry.seenHost}"]\n`
  site.set('write_files', [
    { path: ca, content: registry.certificate },
    { path: '/etc/rancher/k3s/registries.yaml', content: `${mirrors}${registry.registriesYaml(ca)}` },
  ])
  site.setIn(['muster', 'timers', 'init_timeout'], '30m')
  writeFileSync(path, site.toString({ lineWidth: 0 }))
}

/** Waits until this version runs and is good, after at least this many boots, and k3s is ready. */
async function runs(lab: VmLab, version: string, boots: number): Promise<void> {
  await vmUntil(lab, `${version} is good`, 480, async () => {
    const parts = lab.console('m1').split('BdsDxe: starting Boot')
    if (parts.length <= boots || !/muster health: this .* good/.test(parts.at(-1)!)) return undefined
    // The machine may be rebooting.
    const slots = await readSlots(lab, 'm1').catch(() => undefined)
    return slots !== undefined && runningVersion(slots) === version ? true : undefined
  })
  await reached(lab, 'ready', 300)
}
