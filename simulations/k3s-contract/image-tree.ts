// Writes the files that make the contract double the k3s of an image, and prints the Debian packages that it needs:
// `node image-tree.ts DIR`.
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { bundleDouble } from './bundle.ts'
import { versionText } from './version.ts'

const [tree] = process.argv.slice(2)
if (tree === undefined) throw new Error('usage: node image-tree.ts DIR')

/** The double needs a real etcd as its datastore. */
const packages = ['etcd-client', 'etcd-server', 'openssl']
/** The double starts etcd itself, so the service of the package must not. */
const masked = ['etcd.service']

rmSync(tree, { recursive: true, force: true })
const library = join(tree, 'usr/local/lib/k3s-contract')
mkdirSync(library, { recursive: true })
await bundleDouble(join(library, 'k3s-contract.js'))
writeFileSync(join(library, 'package.json'), '{"type":"module"}\n')
write(
  'usr/local/bin/k3s',
  `#!/bin/sh
# Every agent asks this at its start, and Node takes seconds on an emulated machine.
[ "$1" != --version ] || { echo '${versionText}'; exit; }
# An emulated machine keeps none of k3s' times.
[ "$(systemd-detect-virt)" != qemu ] || export K3S_CONTRACT_TIME_SCALE=4
exec /usr/bin/node /usr/local/lib/k3s-contract/k3s-contract.js "$@"
`,
  0o755,
)
for (const unit of masked) {
  mkdirSync(join(tree, 'etc/systemd/system'), { recursive: true })
  symlinkSync('/dev/null', join(tree, 'etc/systemd/system', unit))
}
process.stdout.write(`${packages.join(' ')}\n`)

function write(path: string, text: string, mode: number): void {
  mkdirSync(dirname(join(tree ?? '', path)), { recursive: true })
  writeFileSync(join(tree ?? '', path), text, { mode })
}
