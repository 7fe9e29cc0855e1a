// Proves that shellcheck accepts every shell script of the repository, that `systemd-analyze verify` accepts every unit,
// and that a bundle carries the files that it needs.
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'
import { afterAll, describe, expect, it } from 'vitest'
import { embedTexts } from '../../scripts/embed-texts.ts'
import { overlayDeviceName } from '../../src/core/k3s/files.ts'
import { agentUnit, configuredLines, deviceUnit } from '../../src/os/boot/agent-unit.ts'
import { rootfsFiles } from '../../src/os/image/rootfs.ts'

const top = fileURLToPath(new URL('../..', import.meta.url))
const directory = mkdtempSync(join(tmpdir(), 'muster-scripts-'))
afterAll(() => {
  rmSync(directory, { recursive: true })
})

/** Everything that a tool prints, line by line. Throws if it is not installed. */
function outputOf(tool: string, args: readonly string[], env = process.env): string[] {
  const { stdout, stderr, error } = spawnSync(tool, args, { cwd: top, env, encoding: 'utf8' })
  if (error !== undefined) throw new Error(`${tool} cannot be run: install it`, { cause: error })
  return `${stdout}${stderr}`.split('\n').filter(Boolean)
}

describe('shell scripts', () => {
  it('pass shellcheck (needs shellcheck)', () => {
    const scripts = outputOf('git', ['ls-files', '--cached', '--others', '--exclude-standard']).filter(
      (path) => {
        const file = join(top, path)
        if (!existsSync(file) || !statSync(file).isFile()) return false
        // Debian's maintainer scripts and the programs of the image have no extension.
        const mayBeScript = !basename(path).includes('.')
        return path.endsWith('.sh') || (mayBeScript && /^#!.*\b(ba)?sh\n/.test(readFileSync(file, 'utf8')))
      },
    )
    expect(scripts).toEqual(
      expect.arrayContaining(['src/os/image/initrd/init.sh', 'src/os/rootfs/usr/lib/muster/early/systemctl']),
    )
    expect(outputOf('shellcheck', ['--format=gcc', ...scripts])).toEqual([])
  }, 120_000)
})

describe('systemd units', () => {
  const unitDirectory = '/usr/lib/systemd/system/'
  const sets = {
    'the image': rootfsFiles()
      .filter(({ path }) => path.startsWith(unitDirectory))
      .map(({ path, text }) => ({ name: path.slice(unitDirectory.length), text })),
    'the Debian package': [
      { name: 'muster.service', text: agentUnit() },
      { name: 'muster-device.service', text: deviceUnit(overlayDeviceName, configuredLines) },
    ],
  }

  it.each(Object.entries(sets))(
    'of %s pass systemd-analyze verify, without an ordering cycle (needs systemd-analyze)',
    (_, files) => {
      const own = mkdtempSync(join(directory, 'system-'))
      for (const { name, text } of files) {
        mkdirSync(dirname(join(own, name)), { recursive: true })
        writeFileSync(join(own, name), text)
      }
      // A drop-in is verified with the unit that it extends.
      const units = files.map(({ name }) => name.replace(/\.d\/.*/, ''))
      expect(units).toContain('muster.service')
      // On a machine, systemd makes this unit from what the initrd has mounted.
      writeFileSync(
        join(own, 'run-muster-medium.mount'),
        '[Mount]\nWhat=/dev/sr0\nWhere=/run/muster/medium\n',
      )
      const env = { ...process.env, SYSTEMD_UNIT_PATH: `${own}:/lib/systemd/system` }
      const complaints = outputOf('systemd-analyze', ['verify', '--man=no', '--generators=no', ...units], env)
        // The units of this computer are loaded too, and are not ours to fix.
        .filter((line) => [own, 'muster', 'cycle', ...units].some((word) => line.includes(word)))
        // These programs exist only where muster is installed.
        .filter(
          (line) => !/(usr\/bin\/muster|lib\/muster\/wifi|run\/muster\/busybox) is not executable/.test(line),
        )
      expect(complaints).toEqual([])
    },
  )
})

describe('a bundle', () => {
  async function bundle(name: string, source: string): Promise<string> {
    const [input, file] = [join(directory, `${name}.ts`), join(directory, `${name}.mjs`)]
    writeFileSync(input, source)
    await build({ input, platform: 'node', plugins: [embedTexts()], output: { file } })
    return file
  }

  it('carries the texts that the source reads from files', async () => {
    const file = await bundle(
      'good',
      `import { followUps } from '${top}src/os/boot/follow-ups.ts'
       process.stdout.write(followUps.find(({ argv }) => argv[0] === '/bin/sh').argv[2])`,
    )
    expect(execFileSync(process.execPath, [file], { encoding: 'utf8' })).toBe(
      readFileSync(join(top, 'src/os/boot/mount-local.sh'), 'utf8'),
    )
  })

  it('is not built if the path of such a file is computed', async () => {
    const source = `import { embeddedText } from '${top}src/system/embedded-text.ts'
      console.log(embeddedText(new URL(process.argv[2], import.meta.url)))`
    await expect(bundle('computed', source)).rejects.toThrow(/the argument of embeddedText must be/)
  })
})
