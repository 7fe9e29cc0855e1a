import assert from 'node:assert/strict'
import { globSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { type Lab, openLab } from '../../../src/lab/lab.ts'
import { run } from '../../../src/lab/run.ts'
import { realK3s } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { provideHelm } from '../../support/tools.ts'
import { packTarball } from '../support/laptop.ts'

const sshKey = 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl\n'

/** Somebody who has installed the tarball, and has no checkout. */
export class Owner {
  readonly home: string
  /** The name of the rehearsal. */
  readonly name: string
  readonly #commandMs: number

  constructor(name: string, commandMinutes = 10) {
    this.#commandMs = commandMinutes * 60_000 * timeFactor
    this.name = name
    this.home = join(tmpdir(), `muster-owner-${name}`)
  }

  get lab(): Lab {
    return openLab(this.name)
  }

  /** @param source a checkout; default: this one */
  async install(source?: string): Promise<void> {
    this.remove()
    mkdirSync(this.home, { mode: 0o700 })
    writeFileSync(join(this.home, 'id.pub'), sshKey)
    await this.run('openssl genpkey -algorithm ed25519 -out publisher.key')
    await this.installTarball(source)
  }

  async installTarball(source?: string): Promise<void> {
    await this.run('rm -f muster-*.tgz')
    packTarball(this.home, source)
    await this.run(
      'npm install --global --prefix "$PWD" --prefer-offline --no-audit --no-fund ./muster-*.tgz',
    )
  }

  /** Builds VERSION/muster.base. */
  async buildBase(version: string, more = ''): Promise<void> {
    const airgap = realK3s === undefined ? [] : globSync(join(dirname(realK3s), 'images/*'))
    const flags = [
      `--as-base --firmware none --signing-key publisher.key --k3s ${realK3s ?? 'none'}`,
      ...airgap.map((archive) => `--airgap ${archive}`),
      process.env['MUSTER_TEST_IMAGE_FLAGS'] ?? '',
    ].join(' ')
    await this.run(`muster image build ${flags} ${more} --image-version ${version} --out ${version}`)
  }

  /** Runs a script in the home directory, outside the rehearsal. Returns its stdout. */
  async run(script: string): Promise<string> {
    const environment = Object.fromEntries(
      Object.entries(process.env).filter(([name]) => name !== 'npm_lifecycle_event'),
    )
    environment['PATH'] = `${this.home}/bin:${dirname(await provideHelm())}:${environment['PATH']}`
    const { code, stdout, stderr } = await run(['env', '--chdir', this.home, 'sh', '-ec', script], {
      environment,
      timeoutMs: this.#commandMs,
    })
    assert.equal(code, 0, `${script}: ${stdout}${stderr}`)
    return stdout
  }

  /** Runs a script on a host of the rehearsal, or on its `laptop`. Returns its stdout. */
  async on(machine: string, script: string): Promise<string> {
    const { code, stdout, stderr } = await this.lab.exec(machine, ['sh', '-ec', script], '', {
      timeoutMs: this.#commandMs,
    })
    assert.equal(code, 0, `${script} on ${machine}: ${stdout}${stderr}`)
    return stdout.trim()
  }

  remove(): void {
    rmSync(this.home, { recursive: true, force: true })
  }
}
