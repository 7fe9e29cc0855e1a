// Proves that muster can be installed on a new Debian in every form that there is: as a package of npm or from the address
// of the repository where Node 20 is, and as a Debian package or a single executable where there is no Node.
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { forSite } from '../../src/adapters/virtual-ip/purposes.ts'
import { CleanRoot, provideCleanRoot } from '../support/clean-root.ts'
import { imageToolsLacking } from '../support/image-tools.ts'
import { skipNote } from '../support/skip-note.ts'
import { version } from '../../src/version.ts'
import { checkImageBuilds } from './installation/builds.ts'

const repository = fileURLToPath(new URL('../..', import.meta.url))
const lacking = process.getuid?.() === 0 ? imageToolsLacking : 'only root can make a Debian system'

/** What somebody does first: `muster` is in the PATH. */
const firstSteps = `
muster version
muster config init --machines 1 --with package
muster config validate site.yaml`

/** The agent of a machine without systemd. */
const runAgent = `
muster agent --config site.yaml --services process & agent=$!
until muster status -o wide > status; do sleep 0.5; done
cat status
kill $agent
wait $agent`

const runLab = `
export MUSTER_LAB_DIRECTORY=$PWD/labs
muster lab up --nodes 1
muster lab exec h1 -- muster status
muster lab down`

/** A program that somebody writes, in ten lines. */
const program = `
import { formatDiagnostic, readConfig, version } from 'muster'
const { diagnostics } = readConfig([{ path: 'site.yaml', text: 'muster: { tokn: x }' }], 'agent')
for (const each of diagnostics) console.log(formatDiagnostic(each, { colour: false }))
console.log('library', version)
`

let base: string
let output: string
beforeAll(async () => {
  if (lacking !== '') return
  output = mkdtempSync(join(tmpdir(), 'muster-installation-'))
  const build = (...words: readonly string[]): void => {
    execFileSync(words[0] ?? '', words.slice(1), { cwd: repository, stdio: ['ignore', 'ignore', 'inherit'] })
  }
  const made = provideCleanRoot()
  build('npm', 'pack', '--pack-destination', output)
  build(
    process.execPath,
    'scripts/package.ts',
    '--out',
    output,
    '--level',
    '1',
    '--only=debian',
    '--only=executable',
  )
  // A local clone would keep borrowing the objects that this checkout borrows, and the new Debian cannot reach those.
  build('git', 'clone', '--quiet', '--bare', '--no-local', repository, join(output, 'muster.git'))
  base = await made
})
afterAll(() => {
  if (lacking === '') rmSync(output, { recursive: true, force: true })
})

/** Runs the test on a new Debian that has what was built, and no Node unless it is wanted. */
async function withRoot(hasNode: boolean, test: (root: CleanRoot) => Promise<void>): Promise<void> {
  const root = new CleanRoot(base)
  try {
    for (const name of readdirSync(output)) root.share(join(output, name), name)
    expect(await root.run('node --version')).toContain('\nv20.')
    if (!hasNode) await root.run('apt-get purge --yes --autoremove nodejs; ! command -v node')
    await test(root)
  } finally {
    root.remove()
  }
}

it.skipIf(lacking !== '')(`runs as a global package of npm under Node 20${skipNote(lacking)}`, () =>
  withRoot(true, async (root) => {
    await root.run('npm install --global /shared/muster-*.tgz', { registry: true })
    const said = await root.run(`${firstSteps}\n${runLab}`)
    expect(said).toContain(`\nmuster ${version}\n`)
    expect(said).toContain('1 file is valid')
    expect(said).toMatch(/\nactive after /)
    expect(said).toMatch(/\nPhase: +k3s, ready/)
  }),
)

it.skipIf(lacking !== '')(
  `runs from the address of the repository, and as a library${skipNote(lacking)}`,
  () =>
    withRoot(true, async (root) => {
      await root.run('npm install git+file:///shared/muster.git', { registry: true })
      const said = await root.run(`PATH=$PWD/node_modules/.bin:$PATH\n${firstSteps}\n${runAgent}`)
      expect(said).toContain(`\nmuster ${version}\n`)
      expect(said).toMatch(/\nNode: +\S+ \(12D3\w+\)/)
      const ran = await root.run(`cat > program.mjs <<'END'${program}END\nnode_modules/.bin/node program.mjs`)
      expect(ran).toContain('Did you mean `token`?')
      expect(ran).toContain(`\nlibrary ${version}\n`)
    }),
)

it.skipIf(lacking !== '')(`runs as one executable without Node${skipNote(lacking)}`, () =>
  withRoot(false, async (root) => {
    await root.run('install /shared/muster-*-linux-*64 /usr/local/bin/muster')
    const said = await root.run(`${firstSteps}\n${runAgent}\n${runLab}`)
    expect(said).toContain(`\nmuster ${version}\n`)
    expect(said).toMatch(/\nNode: +\S+ \(12D3\w+\)/)
    expect(said).toMatch(/\nactive after /)
    expect(await root.run('ls -A /tmp')).not.toContain('.muster-')
  }),
)

it.skipIf(lacking !== '')(`is installed, upgraded and removed as a Debian package${skipNote(lacking)}`, () =>
  withRoot(false, async (root) => {
    const state = 'ls /etc/muster/site.yaml /var/lib/muster/a.state'
    const said = await root.boot(`
apt-get install --yes /shared/muster_*.deb
systemctl show muster --property=ActiveState
${firstSteps}
install -D -m 600 site.yaml /etc/muster/site.yaml
systemctl start muster
muster status -o wide
(umask 077; muster relay key --config site.yaml > /etc/muster/relay.keys)
systemctl enable --now muster-relay
until journalctl --unit muster-relay | grep 'relaying for'; do systemctl is-active muster-relay; sleep 1; done
echo TZ=UTC >> /etc/default/muster
dpkg --install /shared/muster_*.deb
${state}
cat /etc/default/muster
muster status -o wide
# A stand-in for keepalived, which needs a cluster.
printf '[Service]\\nExecStart=sleep 600\\n' > /run/systemd/system/${forSite.unit}.service
systemctl start ${forSite.unit}
apt-get remove --yes muster
[ "$(systemctl is-active ${forSite.unit})" = inactive ]
${state}
apt-get purge --yes muster`)
    expect(said).toContain('configuration in /etc/muster/site.yaml')
    // Without a configuration there is nothing to do.
    expect(said).toContain('\nActiveState=inactive\n')
    expect(said).toContain(`\nmuster ${version}\n`)
    // The upgrade started the same machine again.
    const [before, after, ...more] = [...said.matchAll(/\nNode: +\S+ \((12D3\w+)\)/g)].map(([, id]) => id)
    expect([before !== undefined, after, more]).toEqual([true, before, []])
    expect(said).toContain('\nTZ=UTC\n')
    // The relay's unit runs, and serves this site.
    expect(said).toContain('relaying for 1 ')
    const left = await root.run('find / -xdev -name "*muster*" -not -path "/home/*"')
    expect(left.split('\n').filter((line) => line.startsWith('/'))).toEqual([])
  }),
)

it.skipIf(lacking !== '')(`the executable and the Debian package build images${skipNote(lacking)}`, () =>
  checkImageBuilds(output),
)
