// Proves with GNU tar that a root is the same however it was packed, or that a message says what is wrong.
import { execSync } from 'node:child_process'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { openRoot } from '../../../src/os/image/root/open-root.ts'
import { scratchDirectory } from '../../../src/system/disposable.ts'

const tree = `umask 022; mkdir -p os/etc os/usr/bin os/var/db; seq 100000 > os/etc/passwd; chown 5:5 os/var/db
  install -m 4755 /dev/null os/usr/bin/sudo; ln os/usr/bin/sudo os/usr/bin/sudoedit; ln -s usr/bin os/bin`
const pack = 'tar -cf root -C os .'

async function packed(command: string): Promise<{ files: string[]; said: string }> {
  using work = scratchDirectory(join(tmpdir(), 'muster-packing-'))
  execSync(`${tree}; ${command}`, { cwd: work.path })
  let said = ''
  const root = await openRoot(`tar:${work.path}/root`, work.path, (line) => (said += line))
  return {
    files: [...root.walk()].map(([path, { uid, gid, mode }]) => `${path} ${uid}:${gid} ${mode}`),
    said,
  }
}

it.each([
  [`${pack} --xz`, /^$/],
  [`${pack} --bzip2`, /^$/],
  ['mkdir out; mv os out; touch metadata.yaml; tar -cf root out metadata.yaml', /in the directory .out\/os/],
  [`echo +0 +1000 > map; ${pack} --owner-map=map --group-map=map`, /belong to uid 1000/],
  [`printf '+0 +100000\\n+5 +100005\\n' > map; ${pack} --owner-map=map --group-map=map`, /uid 100000/],
  [`chown -R 1000 os/etc; ${pack}`, /belong to uid 1000/],
  [`touch os/etc/._passwd os/.DS_Store; ${pack}`, /2 metadata file/],
])('reads the same root after: %s', async (command, message) => {
  const { files, said } = await packed(command)
  expect(files).toEqual((await packed(pack)).files)
  expect(said).toMatch(message)
})

it.each([
  [`${pack} --mode=777`, 'lost their permissions'],
  [`${pack} --xz; truncate -s -9 root`, 'damaged or truncated'],
  ['cp -a os other; tar -cf root os other', 'several roots'],
  ['mksquashfs os root', 'a squashfs image'],
])('refuses the root after: %s', async (command, message) => {
  await expect(packed(command)).rejects.toThrow(message)
})
