import { usage } from '../../../errors/index.ts'
import { type Architecture, architectures } from '../../../system/architectures.ts'
import { defaultRecipe, dpkgOptions, isCompiled, packagesOf, type Recipe } from '../packages.ts'
import { toolPackages, toolSource } from './debian-tools.ts'
import type { ExtensionName } from './extensions.ts'
import { debianFamily, families, type Family, familyOf, type Need, packagesFor } from './families.ts'

const lines = (words: readonly string[]): string => words.map((word) => `      ${word} \\\n`).join('')
const quietDebian = `# muster builds its own initrd.
ENV DEBIAN_FRONTEND=noninteractive INITRD=No`

/**
 * A Dockerfile whose result keeps the contract. Throws ERR_USAGE.
 * @param distribution a name such as `ubuntu`, or a container image whose name contains one
 */
export function dockerfileOf(
  distribution: string,
  wanted: readonly ExtensionName[] = [],
  architecture: Architecture = 'x86_64',
): string {
  const name = distribution.toLowerCase()
  const repository = name.replace(/@.*|:[^/]*$/g, '')
  const family = /^[\w./:@-]+$/.test(name) ? familyOf(repository.split(/[/_-]/).toReversed()) : undefined
  if (family === undefined) {
    const known = families.flatMap(({ images }) => Object.keys(images)).join(', ')
    throw usage(`'${distribution}' names no distribution that muster knows: choose ${known}`)
  }
  const usual = Object.hasOwn(family.images, repository) ? family.images[repository] : undefined
  const tag = distribution.slice(repository.length)
  const image = usual === undefined ? distribution : tag === '' ? usual : withTag(usual, tag)
  if (usual === undefined && !/[/:]/.test(name))
    throw usage(`name the container image of ${name}, with its registry`)
  if (family.tooOld.test(image.replace(/.*\//, '')))
    throw usage(`${distribution} is too old for muster: take ${Object.values(family.images)[0]}`)
  const arch = architectures[architecture].name
  const absent = wanted.find((each) => family.extensions[each] === undefined)
  if (absent !== undefined)
    throw usage(
      `${family.name} has no package for ${absent}: leave it out here, and add its driver to the Dockerfile yourself`,
    )
  const next = `muster image build --from docker-archive:root.tar${arch === 'amd64' ? '' : ` --arch ${arch}`}${wanted.length > 0 ? ` --with ${wanted.join(',')}` : ''}`
  const head = `# Build it with --platform linux/${arch}, for \`${next}\`.\n`
  return (
    head +
    (family === debianFamily
      ? ofDebian(image, wanted, architecture)
      : ofOther(family, image, wanted, architecture))
  )
}

/** CentOS writes `stream` before its number, and of openSUSE only Leap has one. */
function withTag(image: string, tag: string): string {
  const name = image.replace(/:.*/, '')
  if (!/^:\d/.test(tag)) return name + tag
  return name.replace('tumbleweed', 'leap') + (image.includes(':stream') ? tag.replace(':', ':stream') : tag)
}

/** The default root, from the lists that mmdebstrap gets. */
function ofDebian(image: string, wanted: readonly ExtensionName[], architecture: Architecture): string {
  const debian = /:(12|bookworm)/.test(image) ? '12' : '13'
  const recipe: Recipe = { ...defaultRecipe, architecture, debian, extensions: wanted }
  const all = packagesOf({ ...recipe, firmware: false })
  const firmware = packagesOf(recipe).filter((name) => !all.includes(name))
  const compiled = all.filter(isCompiled)
  const headers = packagesFor(debianFamily, 'kernel', architecture).replace('image', 'headers')
  const components = compiled.length > 0 ? 'contrib non-free non-free-firmware' : 'non-free-firmware'
  return `FROM ${image}

${quietDebian}

# Documentation, and drivers that most servers do not need. Delete a line to keep its files.
RUN printf '%s\\n' \\
${lines(dpkgOptions(recipe).map((option) => `'${option}'`))}      >/etc/dpkg/dpkg.cfg.d/muster

# Microcode, and firmware for network cards. Virtual machines need none: --build-arg FIRMWARE=
ARG FIRMWARE="${firmware.join(' ')}"

RUN sed -i 's/^Components: main$/& ${components}/' /etc/apt/sources.list.d/debian.sources \\
 && apt-get update \\
 && apt-get install --yes --no-install-recommends $FIRMWARE \\
${lines([...all, ...(compiled.length > 0 ? [headers] : [])])} && apt-get clean \\
 && rm -rf /var/lib/apt/lists/*
`
}

function ofOther(
  family: Family,
  image: string,
  wanted: readonly ExtensionName[],
  architecture: Architecture,
): string {
  const packages = [
    ...Object.keys(family.packages).map((need) => packagesFor(family, need as Need, architecture)),
    family.usual,
    ...(architecture === 'x86_64' && family.microcode ? [family.microcode] : []),
    ...wanted.map((name) => family.extensions[name]),
  ]
    .join(' ')
    .split(' ')
  const run = ({ prepare, install, clean }: Family, names: readonly string[]): string =>
    `RUN ${[...prepare, install].join(' \\\n && ')} \\\n${lines([...new Set(names)].toSorted())} && ${clean}`
  return `
# muster takes the programs that the root lacks from here, and leaves the rest of it out of the image.
FROM ${debianFamily.images['debian']} AS tools
${run(debianFamily, toolPackages)}

FROM ${image}
${family.install.startsWith('apt-get') ? `\n${quietDebian}\n` : ''}
${run(family, packages)}

COPY --from=tools / /${toolSource}
`
}
