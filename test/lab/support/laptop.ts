import { execFileSync } from 'node:child_process'
import {
  chmodSync,
  chownSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Background } from '../../../src/lab/background.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { smallImage } from '../../../src/lab/machine/small-image.ts'
import { providePodTools } from '../../../src/lab/pod-tools.ts'
import { smallBase } from '../../support/small-base.ts'
import { timeFactor } from '../../support/time-factor.ts'
import type { KubeObject } from './kubernetes.ts'

const repository = fileURLToPath(new URL('../../..', import.meta.url))
const user = 65_534
const isRoot = process.getuid?.() === 0

/** Writes muster-VERSION.tgz, without the library. */
export function packTarball(directory: string, source: string = repository): void {
  // In a copy, since packing replaces dist/, which other tests read.
  const copy = join(directory, 'checkout')
  mkdirSync(copy)
  const names = readdirSync(source).filter((name) =>
    /^(src|scripts|simulations|docs|LICENSE)$|\.(json|md)$/.test(name),
  )
  execFileSync('cp', ['-R', ...names, copy], { cwd: source })
  symlinkSync(join(source, 'node_modules'), join(copy, 'node_modules'))
  execFileSync(process.execPath, ['scripts/build.ts', '--without-library'], { cwd: copy, stdio: 'pipe' })
  execFileSync('npm', ['pack', '--offline', '--ignore-scripts', '--pack-destination', directory], {
    cwd: copy,
    stdio: 'pipe',
  })
  rmSync(copy, { recursive: true })
}

/** An ordinary user's computer: a home directory, Node, and `muster`. */
export class Laptop {
  readonly home: string = mkdtempSync(join(tmpdir(), 'muster-laptop-'))
  /** Where in the lab it is plugged in. */
  machine = 'laptop'
  /** What `muster init` would ask, except the number of machines. */
  readonly answers = '--ssh-key ~/id.pub --erase ask'

  constructor() {
    mkdirSync(join(this.home, 'bin'))
    const key = 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl\n'
    writeFileSync(join(this.home, 'id.pub'), key)
    if (isRoot) chownSync(this.home, user, user)
  }

  /** Unpacks the tarball and links its command, as npm does. The command needs no dependency, and so no registry. */
  installTarball(): void {
    packTarball(this.home)
    execFileSync('sh', ['-c', 'tar -xzf muster-*.tgz'], { cwd: this.home })
    const { bin } = JSON.parse(readFileSync(join(this.home, 'package/package.json'), 'utf8')) as {
      bin: { muster: string }
    }
    chmodSync(join(this.home, 'package', bin.muster), 0o755)
    symlinkSync(join(this.home, 'package', bin.muster), join(this.home, 'bin/muster'))
  }

  installBundle(bundle: string): void {
    writeFileSync(join(this.home, 'bin/muster'), `#!/bin/sh\nexec node '${bundle}' "$@"\n`, { mode: 0o755 })
  }

  /** Writes ~/VERSION.base, whose image lab hosts can boot. */
  async downloadBase(version: string): Promise<void> {
    const data = Buffer.from(`${JSON.stringify({ version, faults: {} })}\n`)
    const [kernel, loader] = [Buffer.alloc(65_536, version), Buffer.alloc(4_096)]
    const image = smallImage({ version, epoch: 1, architecture: 'x86_64', data, kernel, loader })
    chmodSync(await smallBase(this.home, { image }), 0o644)
  }

  /** Runs a shell command in the home directory, and returns all its output. */
  async run(lab: Lab, script: string, expectedCode = 0): Promise<string> {
    const { code, stdout, stderr } = await lab.exec(this.machine, this.#command(script), '', {
      timeoutMs: 300_000 * timeFactor,
    })
    if (code !== expectedCode) throw new Error(`${script} exited with ${code}: ${stdout}${stderr}`)
    return `${stdout}${stderr}`
  }

  start(lab: Lab, script: string): Promise<Background> {
    return lab.spawn(this.machine, this.#command(script))
  }

  /** The nodes that kubectl lists with the user's kubeconfig. The double of k3s has no API discovery. */
  async kubectlNodes(lab: Lab): Promise<readonly string[]> {
    const kubectl = [
      join(await providePodTools(console.log), 'kubectl'),
      '--kubeconfig',
      join(this.home, '.kube/config'),
    ]
    const { code, stdout, stderr } = await lab.exec(this.machine, [
      ...kubectl,
      'get',
      '--raw',
      '/api/v1/nodes',
    ])
    if (code !== 0) throw new Error(stderr)
    return (JSON.parse(stdout) as { items: KubeObject[] }).items
      .map(({ metadata }) => metadata.name)
      .toSorted()
  }

  remove(): void {
    rmSync(this.home, { recursive: true, force: true })
  }

  #command(script: string): readonly string[] {
    const become = isRoot ? ['setpriv', `--reuid=${user}`, `--regid=${user}`, '--clear-groups'] : []
    const path = `PATH=${this.home}/bin:${dirname(process.execPath)}:/usr/bin:/bin`
    const variables = [path, `HOME=${this.home}`, `MUSTER_BASE=${this.home}/1.0.0.base`]
    return [...become, 'env', '-i', ...variables, 'sh', '-ec', `cd\n${script}`]
  }
}
