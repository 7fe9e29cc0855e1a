import { chmodSync, copyFileSync, globSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { completionScript } from '../../src/cli/completion.ts'
import { commands, sections } from '../../src/cli/commands.ts'
import { overlayDeviceName } from '../../src/core/k3s/files.ts'
import { agentUnit, configuredLines, deviceUnit, forwarderUnits } from '../../src/os/boot/agent-unit.ts'
import { kitFile, repository } from '../../src/os/image/kit.ts'
import { runProgram } from '../../src/os/image/run.ts'
import { sbomFile } from '../../src/os/image/sbom/spdx.ts'
import { manualPages } from './manual-pages.ts'
import { fileOf } from './forms.ts'
import type { Parts } from './parts.ts'
import { architectures } from '../../src/system/architectures.ts'
import { partsFileOf } from '../program/parts-file.ts'

/** A file of the package: its text, or the path of the file that it is a copy of. */
type Content = string | Buffer | { readonly from: string }

/** `/usr/bin/node` belongs to the package of Debian's Node, so this one has its own place. */
const command = `#!/bin/sh
exec /usr/lib/muster/node /usr/lib/muster/muster.js "$@"
`

const environment = `# Environment variables for the muster agent. Its configuration is in /etc/muster.
# NODE_OPTIONS=--max-old-space-size=512
`

/** Makes the Debian package. Returns its path. Needs dpkg-deb. */
export async function buildDebianPackage(
  parts: Parts,
  work: string,
  output: string,
  level: string,
): Promise<string> {
  const architecture = architectures[parts.architecture].name
  const tree = join(work, 'debian')
  const write = (path: string, content: Content, mode = 0o644): void => {
    const file = join(tree, path)
    mkdirSync(dirname(file), { recursive: true })
    if (typeof content === 'object' && 'from' in content) copyFileSync(content.from, file)
    else writeFileSync(file, content)
    chmodSync(file, mode)
  }
  write('usr/bin/muster', command, 0o755)
  write('usr/lib/muster/node', { from: parts.node }, 0o755)
  write('usr/lib/muster/k3s-contract.js', { from: parts.double })
  write(`usr/lib/muster/${kitFile}`, { from: join(work, kitFile) })
  for (const [name, base64] of Object.entries({ ...parts.kit.files, ...parts.kit.native?.files }))
    write(`usr/lib/muster/${name}`, Buffer.from(base64, 'base64'))
  // Unlike the kit's, these have their bytecode.
  write('usr/lib/muster/muster.parts', { from: partsFileOf(parts.command) })
  write('usr/lib/systemd/system/muster.service', agentUnit())
  write('usr/lib/systemd/system/muster-device.service', deviceUnit(overlayDeviceName, configuredLines))
  for (const [name, text] of Object.entries(forwarderUnits())) write(`usr/lib/systemd/system/${name}`, text)
  write('usr/lib/systemd/system/muster-relay.service', {
    from: new URL('debian/muster-relay.service', import.meta.url).pathname,
  })
  write('etc/default/muster', environment)
  // Its files have the token.
  mkdirSync(join(tree, 'etc/muster'), { mode: 0o700 })
  write('usr/share/bash-completion/completions/muster', completionScript('bash', commands))
  write('usr/share/zsh/vendor-completions/_muster', completionScript('zsh', commands))
  write('usr/share/fish/vendor_completions.d/muster.fish', completionScript('fish', commands))
  for (const [name, text] of manualPages(sections, parts.version))
    write(`usr/share/man/man1/${name}.1.gz`, gzipSync(text, { level: 9 }))
  writeDocuments(write, parts)
  write('DEBIAN/conffiles', '/etc/default/muster\n')
  for (const name of ['postinst', 'prerm', 'postrm'])
    write(`DEBIAN/${name}`, { from: new URL(`debian/${name}`, import.meta.url).pathname }, 0o755)
  write('DEBIAN/control', controlOf(parts, architecture))
  const path = join(output, fileOf('debian', parts.architecture))
  await runProgram(['dpkg-deb', '--root-owner-group', '-Zxz', `-z${level}`, '--build', tree, path], {
    environment: { SOURCE_DATE_EPOCH: String(parts.kit.epochSeconds) },
  })
  writeFileSync(`${path}.spdx.json`, parts.sbom)
  return path
}

function controlOf({ version, node }: Parts, architecture: string): string {
  // Nearly all of it is Node.
  const kibibytes = Math.ceil(statSync(node).size / 1_024) + 22_000
  return `Package: muster
Version: ${version}
Architecture: ${architecture}
Installed-Size: ${kibibytes}
Maintainer: The authors of muster <muster@invalid>
Section: admin
Priority: optional
Depends: libc6 (>= 2.28), libstdc++6, iproute2, kmod, nftables
Recommends: restic (>= 0.14), smartmontools (>= 7)
Suggests: etcd-client, etcd-server, keepalived, openssh-client,
 cryptsetup-bin, dosfstools, mmdebstrap, mtools, squashfs-tools, uidmap, xorriso
Description: peer-to-peer k3s cluster bootstrapper
 Machines that share one token discover each other, agree on their roles and
 overlay addresses by consensus, and start k3s.
 .
 This package contains the agent, the relay, their services and the CLI. It
 does not include k3s.
`
}

/** The manual and the licences: the package contains Node and the libraries that are bundled. */
function writeDocuments(write: (path: string, content: Content) => void, { notices, sbom }: Parts): void {
  const documents = 'usr/share/doc/muster'
  write(`${documents}/copyright`, notices)
  write(`${documents}/${sbomFile}`, sbom)
  const compressed = gzipSync(readFileSync(join(repository, 'CHANGELOG.md')), { level: 9 })
  write(`${documents}/changelog.gz`, compressed)
  const docs = join(repository, 'docs')
  for (const path of globSync(['**/*.*', 'Dockerfile'], { cwd: docs }))
    write(`${documents}/${path}`, { from: join(docs, path) })
  for (const path of globSync('examples/**/*.*', { cwd: repository }))
    write(`${documents}/${path}`, { from: join(repository, path) })
}
