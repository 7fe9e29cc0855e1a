// Installs each form of a release as a user would, and runs it.
import assert from 'node:assert/strict'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { emulated, isForeign } from '../../src/os/image/emulator.ts'
import { runProgram } from '../../src/os/image/run.ts'
import { type Architecture, architectures } from '../../src/system/architectures.ts'
import { scratchDirectory } from '../../src/system/disposable.ts'
import { version } from '../../src/version.ts'
import { CleanRoot, provideCleanRoot } from '../../test/support/clean-root.ts'
import { baseForms, fileOf, tarballFile } from '../package/forms.ts'
import type { ReleaseOptions } from './options.ts'

const newSite = 'cd "$(mktemp -d)"; muster init shop --machines 1 --ssh-key none --erase ask; cd shop'
const firstSteps = `muster version | grep -Fx 'muster ${version}'; ${newSite}; muster config validate`
const withoutNode = 'apt-get purge --yes --quiet nodejs'

export async function tryRelease(directory: string, options: ReleaseOptions): Promise<void> {
  await inNewDebian(directory, tarballFile, async (root) => {
    await root.run(`npm install --global --prefer-offline /shared/${tarballFile}`, { registry: true })
    await root.run(firstSteps)
    await tryBases(root, directory, options)
  })
  for (const architecture of options.architectures)
    for (const form of options.forms.filter((each) => each === 'debian' || each === 'executable')) {
      const name = fileOf(form, architecture)
      const install =
        form === 'debian' ? `dpkg --install /shared/${name}` : `install /shared/${name} /usr/local/bin/muster`
      if (isForeign(architecture)) await inEmulator(directory, name, architecture)
      else await inNewDebian(directory, name, (root) => root.run(`${withoutNode}; ${install}; ${firstSteps}`))
    }
}

async function tryBases(root: CleanRoot, directory: string, options: ReleaseOptions): Promise<void> {
  for (const architecture of options.architectures)
    for (const form of baseForms.filter((each) => options.forms.includes(each))) {
      const name = fileOf(form, architecture)
      console.error(name)
      root.share(join(directory, name), name)
      const flags = `--arch ${architectures[architecture].name} ${options.hasK3s ? '' : '--k3s none'}`
      const said = await root.run(
        `${newSite}; muster iso --base /shared/${name} ${flags}; rm -r out /shared/${name}`,
      )
      assert.doesNotMatch(said, /first use/, `the command does not know the publisher of ${name}`)
    }
}

async function inNewDebian(
  directory: string,
  name: string,
  use: (root: CleanRoot) => Promise<unknown>,
): Promise<void> {
  console.error(name)
  const root = new CleanRoot(await provideCleanRoot())
  try {
    root.share(join(directory, name), name)
    await use(root)
  } finally {
    root.remove()
  }
}

/** dpkg installs no package of another architecture, so that is only unpacked. */
async function inEmulator(directory: string, name: string, architecture: Architecture): Promise<void> {
  console.error(`${name}, emulated`)
  using home = scratchDirectory(join(tmpdir(), 'muster-emulated-'))
  const [path, isPackage] = [join(directory, name), name.endsWith('.deb')]
  if (isPackage) await runProgram(['dpkg-deb', '--extract', path, home.path])
  const program = isPackage ? ['"$HOME/usr/lib/muster/node"', '"$HOME/usr/lib/muster/muster.js"'] : ['"$0"']
  const muster = `muster() { ${emulated(architecture, program).join(' ')} "$@"; }`
  await runProgram(['unshare', '--net', 'sh', '-ec', `${muster}; ${firstSteps}`, path], {
    environment: { HOME: home.path, TMPDIR: home.path },
  })
}
