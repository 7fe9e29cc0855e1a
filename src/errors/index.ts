import { describeErrno } from './errno.ts'

/** Exit codes of the command line: 0 ok, 1 failed, 2 usage, 3 pending, not ready or timed out, 4 invalid configuration. */
export type ExitCode = 0 | 1 | 2 | 3 | 4

interface CatalogueEntry {
  /** One sentence: what is wrong. `{name}` is replaced with the detail of that name, in the hint too. */
  readonly message: string
  /** One sentence: what to do. */
  readonly hint: string
  readonly exitCode: ExitCode
}

/** Every coded error that a user can see. A test compares `docs/reference/errors.md` with it. */
const catalogue = {
  ERR_USAGE: {
    message: '{detail}',
    hint: 'Run `muster COMMAND --help` for flags and examples, or `muster help` for all commands.',
    exitCode: 2,
  },
  ERR_TOKEN_TRUNCATED: {
    message: 'The network token is incomplete: {detail}.',
    hint: 'Copy the whole token again. It is a single line that starts with `muster1-` or `muster2-`.',
    exitCode: 4,
  },
  ERR_TOKEN_CHECKSUM: {
    message: 'The network token contains a typo: its checksum does not match.',
    hint: 'Copy and paste the token from its source instead of typing it.',
    exitCode: 4,
  },
  ERR_TOKEN_UNKNOWN: {
    message: 'This is not a network token: {detail}.',
    hint: 'Create a token with `muster token new`. Kairos and edgevpn tokens also work.',
    exitCode: 4,
  },
  ERR_VOUCHER: {
    message: 'This is not a voucher: {detail}.',
    hint: "Create one with `muster voucher new` and add it to the site's configuration.",
    exitCode: 4,
  },
  ERR_TOKEN_MISSING: {
    message: 'No network token is configured.',
    hint: 'Create one with `muster token new` and put it under `muster: token:` on every machine.',
    exitCode: 4,
  },
  ERR_CONFIG_UNREADABLE: {
    message: 'Cannot read {path}: {detail}.',
    hint: 'Check the path and the permissions.',
    exitCode: 4,
  },
  ERR_ORDER_REFUSED: {
    message: 'The request was refused: {detail}.',
    hint: '`muster why` explains the state of this node, and `muster spec show` prints the cluster settings.',
    exitCode: 1,
  },
  ERR_PENDING: {
    message: '{detail}.',
    hint: '{remedy}',
    exitCode: 3,
  },
  ERR_CONFIG_INVALID: {
    message: 'The configuration has {count} error(s).',
    hint: 'Each error above gives its file, line and column. `muster config schema` prints the allowed keys.',
    exitCode: 4,
  },
  ERR_CONFIG_URL: {
    message: 'Cannot fetch the config_url {url}: {detail}.',
    hint: 'Remove `config_url` from the file, and add a copy of what it names to --from.',
    exitCode: 4,
  },
  ERR_KERNEL_ARGUMENTS: {
    message: 'The configuration does not fit this image: {detail}.',
    hint: 'Kernel arguments are part of the signed image. Run `muster iso` with this configuration, or remove them from it.',
    exitCode: 4,
  },
  ERR_CONFIG_RELEASE: {
    message: 'This node cannot use the configuration that is being rolled out: {detail}.',
    hint: 'Roll out a corrected one with `muster config apply`. If the node has files of its own, `muster config import` takes them into site.yaml.',
    exitCode: 4,
  },
  ERR_SITE_CONFIG: {
    message: 'This configuration cannot be rolled out to the whole site: {detail}.',
    hint: 'Settings for some of the nodes belong in a rule under `machines:`; see docs/guides/unlike-machines.md. No rollout was started.',
    exitCode: 4,
  },
  ERR_SCENARIO_INVALID: {
    message: 'The scenario {path} cannot be run:\n{detail}',
    hint: 'Each error gives its file, line and column. See docs/internals/scenarios.md for the format.',
    exitCode: 4,
  },
  ERR_SCENARIO_IMPOSSIBLE: {
    message: 'The lab does not support this scenario: {detail}.',
    hint: 'Run the scenario in the simulator, or remove the unsupported parts.',
    exitCode: 4,
  },
  ERR_STATE_UNREADABLE: {
    message: 'The state directory {path} cannot be used: {detail}.',
    hint: 'Check its owner, its permissions and the free space. Nothing was changed.',
    exitCode: 1,
  },
  ERR_STATE_LOCKED: {
    message: 'The state directory {path} is in use by another agent (process {pid}).',
    hint: 'Each agent needs its own state directory. Stop the other agent, or configure a different directory.',
    exitCode: 1,
  },
  ERR_STATE_FORMAT: {
    message: 'The state in {path} has format {found}; this version of muster reads up to {known}.',
    hint: 'A newer version of muster wrote it. Install that version or a later one. Nothing was changed.',
    exitCode: 1,
  },
  ERR_STATE_FULL: {
    message: 'No space is left to save state in {path}.',
    hint: 'Free up space on that filesystem. The previously saved state is intact.',
    exitCode: 1,
  },
  ERR_STATE_DAMAGED: {
    message: 'The state in {path} is damaged: {detail}.',
    hint: 'Restore the file from a backup, or move the directory aside to start as a new node. Nothing was changed.',
    exitCode: 1,
  },
  ERR_STATE_FOREIGN: {
    message: 'The state in {path} belongs to a cluster with a different network token.',
    hint: 'Restore the previous token, or start over as a new node with `muster machine reset --level factory --force`. On a machine that does not run a muster image, move {path} aside instead. Nothing was changed.',
    exitCode: 1,
  },
  ERR_STATE_UNSURE: {
    message: 'The disk failed while saving state to {path}: {detail}.',
    hint: 'The write may or may not have reached the disk. Check the disk, then restart the agent.',
    exitCode: 1,
  },
  ERR_IDENTITY_CLONED: {
    message: 'This machine uses the identity key of another machine: {detail}.',
    hint: 'Its state was moved aside and k3s was stopped; the next start creates a new identity. Before it can join, move the cloned k3s data (/var/lib/rancher/k3s) aside too.',
    exitCode: 1,
  },
  ERR_OPERATOR_KEY: {
    message: 'The operator key cannot be used: {detail}.',
    hint: 'An operator key is a single line that starts with `muster-operator`, and is created together with the token. Any other key, or one that was removed, works only after a current operator has added it with `muster operator add`.',
    exitCode: 1,
  },
  ERR_OPERATOR_SELF: {
    message:
      'An operator key cannot remove itself: if none of the remaining keys worked, you would be locked out of the cluster.',
    hint: 'Sign with one of the remaining keys: `muster operator remove {key} --operator-key OTHER-KEY`.',
    exitCode: 1,
  },
  ERR_NOT_TOKEN_KEY: {
    message:
      "This requires the operator key named in the site's token ({key}…): a new node trusts no other key until it has joined.",
    hint: 'Sign with that key, or run `muster admission POLICY` in the site folder, which makes the token name yours. If the key is lost, remove it first with `muster operator remove {key} --operator-key FILE`; the token then names another key.',
    exitCode: 1,
  },
  ERR_NOT_CONFIRMED: {
    message: 'The request was not signed, because it was not confirmed.',
    hint: 'If it listed settings or nodes that you do not recognise, the node you asked may be compromised. Run the command with a different --host and compare. A program that uses MusterClient must pass `confirm`, or name nodes by id.',
    exitCode: 1,
  },
  ERR_PASSPHRASE: {
    message: 'The passphrase for {path} cannot be used: {detail}.',
    hint: 'Enter it at the prompt or, in scripts, pass `--passphrase-file FILE`. The key cannot be used without it.',
    exitCode: 1,
  },
  ERR_SITE_FOLDER: {
    message: 'Cannot use {path}: {detail}.',
    hint: 'Check the free space and the permissions. Restore a damaged file from your backup of the site folder.',
    exitCode: 1,
  },
  ERR_SITE_EXISTS: {
    message: '{path} already exists, and is not empty.',
    hint: 'Name a new folder. To adopt a site, add `--config FILE --operator-key FILE`.',
    exitCode: 2,
  },
  ERR_SITE_PENDING: {
    message: "A change of the token or a key has not finished, so this folder's token may be out of date.",
    hint: 'Run `muster status` here, which asks the site and updates the folder. If the site is gone, delete {path}.',
    exitCode: 3,
  },
  ERR_SITE_CONVERT: {
    message: 'The site folder {path} has the layout of muster 0.4.0.',
    hint: 'Run `muster site convert` in it once, which changes nothing on the site. If a colleague has done that, pull their commit instead. A clone of a folder without an operator key needs site.yaml and secrets/ from the original first.',
    exitCode: 1,
  },
  ERR_SITE_CLONE: {
    message: 'This copy of the site folder needs an operator key to open its secrets, and {path} is none.',
    hint: 'Run `muster site accept --operator-key FILE`. If Git has deleted your key, it is in ~/.config/muster/keys. If none of your keys opens them, work without the folder: `MUSTER_SITE= muster config site --host admin@ADDRESS` prints the file for a new one.',
    exitCode: 2,
  },
  ERR_SITE_CONFLICT: {
    message: '{path} has the conflict markers of a merge.',
    hint: 'Resolve the conflict. For secrets.age at the top, either side will do: `git checkout --theirs secrets.age`.',
    exitCode: 1,
  },
  ERR_SITE_GIT: {
    message: 'Cannot use this site folder: {detail}.',
    hint: '{remedy}',
    exitCode: 1,
  },
  ERR_SITE_UNREVIEWED: {
    message: 'The changes above came from Git, and decide what your keys sign.',
    hint: 'If you trust them, run `muster site accept`. Otherwise undo them in Git. Nothing was done.',
    exitCode: 1,
  },
  ERR_SITE_CLUSTER: {
    message: 'This is the folder of the site {name}, but {detail}.',
    hint: 'If the site was reinstalled, run `muster site forget-cluster`. If two clusters share its token, `muster heal` folds the other one in. `MUSTER_SITE=` ignores the folder.',
    exitCode: 1,
  },
  ERR_SITE_STRANGER: {
    message:
      'No node that this folder knows of {name} responds, but only {node}, which is not sent any secret.',
    hint: 'Switch on one of the nodes that were in the cluster before. If that machine is yours, pass `--host admin@ADDRESS`. If all others are permanently gone, run `muster site forget-cluster`.',
    exitCode: 1,
  },
  ERR_SITE_SETTINGS: {
    message: 'The file and the cluster disagree: {detail}.',
    hint: 'Nothing was applied. See docs/guides/changing.md#cluster-settings.',
    exitCode: 1,
  },
  ERR_SITE_CHANGED: {
    message: 'The site has other {subject} than this copy of the folder has ever seen.',
    hint: 'Get that change with `git pull`. {remedy} To overwrite it, pass --force. Nothing was applied.',
    exitCode: 1,
  },
  ERR_KUBECONFIG: {
    message: 'Cannot merge into {path}: {detail}.',
    hint: 'That file is unchanged. Repair it, name another one in $KUBECONFIG, or run `muster kubeconfig > FILE`.',
    exitCode: 1,
  },
  ERR_PORT_IN_USE: {
    message: 'The address {address} is already in use.',
    hint: 'Another agent or program is listening there. Stop it, or configure a different port or socket.',
    exitCode: 1,
  },
  ERR_AGENT_UNREACHABLE: {
    message: 'Cannot reach the agent at {path}.',
    hint: 'Check that it is running (`systemctl status muster`), or start it with `muster agent`. If `muster.socket` is set, pass it with `--socket`. For a remote node, use `--host admin@ADDRESS`; for a lab host, `muster lab exec h1 -- muster status`.',
    exitCode: 3,
  },
  ERR_AGENT_RIGHTS: {
    message: "Permission denied on the agent's socket {path}.",
    hint: 'Run the command as root, for example with `sudo`.',
    exitCode: 1,
  },
  ERR_RELAY_KEYS: {
    message: 'The relay cannot use the key file {path}: {detail}.',
    hint: 'Run `muster relay key --config site.yaml` where the token is, and put the line that it prints into this file.',
    exitCode: 4,
  },
  ERR_RELAY_PORT: {
    message: 'This user may not listen on port {port}.',
    hint: 'Use muster-relay.service, which has the capability CAP_NET_BIND_SERVICE, or choose a port from 1024 on with --port.',
    exitCode: 1,
  },
  ERR_CONNECT: {
    message: 'Cannot reach {host} through `muster connect`: {detail}.',
    hint: '`muster connect` needs the current token, and a relay or a reachable node. On a node, `muster netcheck` shows both.',
    exitCode: 1,
  },
  ERR_SITE_NOT_FOUND: {
    message: 'Cannot find {path}: {detail}.',
    hint: "Connect this computer to the machines' network. A VPN, a firewall or macOS' Local Network setting can block the search. From another network, the site needs a relay or `muster.peers` (docs/guides/networks.md). `muster get machines` also lists machines that are still installing, and `--host admin@ADDRESS` uses SSH instead.",
    exitCode: 3,
  },
  ERR_SITE_TOKEN: {
    message: 'The token in {path} was rotated.',
    hint: 'Run `git pull`, or fetch the current one with `muster --host admin@ADDRESS token show`.',
    exitCode: 1,
  },
  ERR_ERASE: {
    message: 'Erasing the disk of {name} was not confirmed: {detail}.',
    hint: '`muster get machines` shows which machines are waiting. You can also confirm at the keyboard of the machine.',
    exitCode: 1,
  },
  ERR_SSH: {
    message: 'Cannot reach {host} over ssh: {detail}.',
    hint: '`--host` uses your local `ssh` and its configuration. Check that plain `ssh` can log in to that machine.',
    exitCode: 1,
  },
  ERR_HOST_RIGHTS: {
    message: 'Cannot become root on {host}: {detail}.',
    hint: 'Log in as root or as a member of the `admin` group. On other distributions, sudo must work without a password (NOPASSWD).',
    exitCode: 1,
  },
  ERR_HOST_MUSTER: {
    message: 'muster is not installed on {host}.',
    hint: 'Check that this is a node of the cluster. It needs `muster` in its PATH, or a checkout in /opt/muster.',
    exitCode: 1,
  },
  ERR_NOT_READY: {
    message: '{detail}',
    hint: 'Run `muster status` on the node to see what it is waiting for. In a lab, use `muster lab status` or `muster vm status`.',
    exitCode: 3,
  },
  ERR_TIMEOUT: {
    message: 'Timed out after {seconds} s: {detail}.',
    hint: 'Run `muster status` on the node to see what it is waiting for. In a lab, use `muster lab status` or `muster vm status`.',
    exitCode: 3,
  },
  ERR_NO_OPERATOR: {
    message:
      'This cluster was bootstrapped with a token that has no operator key, so its spec cannot be changed and dead nodes cannot be removed.',
    hint: 'A running node can still leave with `muster node leave`. For your next cluster, use `muster token new`, which also creates an operator key.',
    exitCode: 1,
  },
  ERR_SPEC_INVALID: {
    message: 'Invalid cluster spec: {path}: {detail}.',
    hint: '`muster spec show` prints a complete spec to start from.',
    exitCode: 4,
  },
  ERR_LAB_EXISTS: {
    message: 'A lab named {name} already exists, with {count} host(s).',
    hint: 'Show it with `muster lab status --name {name}`, remove it with `muster lab down --name {name}`, or start another one with `lab up --name`.',
    exitCode: 1,
  },
  ERR_DASHBOARD_PORT: {
    message: 'The dashboard cannot listen on 127.0.0.1:{port}: {detail}.',
    hint: 'Choose another --port, or leave it out to use a free one.',
    exitCode: 1,
  },
  ERR_SIMULATION: {
    message: 'The scenario cannot be shown: {detail}.',
    hint: 'Run the command in a checkout of muster, with a file as described in docs/internals/scenarios.md.',
    exitCode: 1,
  },
  ERR_LAB_ABSENT: {
    message: 'There is no lab named {name}. Labs on this machine: {labs}.',
    hint: 'Start one with `muster lab up`.',
    exitCode: 1,
  },
  ERR_LAB_HOST_UNKNOWN: {
    message: 'The lab has no host named {name}.',
    hint: 'Its hosts are: {names}.',
    exitCode: 2,
  },
  ERR_LAB_HOST_OFF: {
    message: 'The host {name} is powered off.',
    hint: 'Power it on with `muster lab start {name}`.',
    exitCode: 1,
  },
  ERR_LAB_RIGHTS: {
    message: 'Not permitted to create lab hosts on this machine: {detail}.',
    hint: 'Run as root. Without `--pods` and `--k3s`, user namespaces and access to /dev/net/tun are enough. Ubuntu allows those after `sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0`.',
    exitCode: 1,
  },
  ERR_LAB_TOOLS: {
    message: 'The lab needs {names}, which could not be installed: {detail}.',
    hint: 'On Debian: apt-get install {packages}.',
    exitCode: 1,
  },
  ERR_LAB_KUBERNETES: {
    message: 'The lab needs Kubernetes from conda-forge to run pods, and could not install it: {detail}.',
    hint: 'Install micromamba and retry, or run `{command}`. With `--k3s`, the lab needs neither.',
    exitCode: 1,
  },
  ERR_LAB_COMMAND: {
    message: 'A lab command failed: {command}: {detail}.',
    hint: 'If the lab still exists, remove it with `muster lab down --name LAB`, then retry.',
    exitCode: 1,
  },
  ERR_VM_EXISTS: {
    message: 'A VM lab named {name} already exists, with {count} machine(s).',
    hint: 'Show it with `muster vm status --name {name}`, remove it with `muster vm down --name {name}`, or start another one with `vm up --name`.',
    exitCode: 1,
  },
  ERR_VM_ABSENT: {
    message: 'No VM lab named {name} is running. Labs on this machine: {labs}.',
    hint: 'Start one with `muster vm up`. If it is listed, its processes have ended: remove it with `muster vm down`.',
    exitCode: 1,
  },
  ERR_VM_UNKNOWN: {
    message: 'The lab has no machine named {name}.',
    hint: 'Its machines are: {names}.',
    exitCode: 2,
  },
  ERR_VM_OFF: {
    message: 'The machine {name} is powered off.',
    hint: 'Power it on with `muster vm start {name}`.',
    exitCode: 1,
  },
  ERR_VM_IMAGE: {
    message: 'The image {path} cannot be used: {detail}.',
    hint: 'Make one with `muster iso` or `muster image build`.',
    exitCode: 1,
  },
  ERR_VM_START: {
    message: 'Cannot power on the machine {name}: {detail}.',
    hint: 'If the lab still exists, remove it with `muster vm down --name LAB`, then retry.',
    exitCode: 1,
  },
  ERR_VM_SWITCH: {
    message: "The lab's network switch failed: {detail}.",
    hint: 'If the lab still exists, remove it with `muster vm down --name LAB`, then retry.',
    exitCode: 1,
  },
  ERR_VM_MONITOR: {
    message: 'The QEMU monitor at {path} failed: {detail}.',
    hint: 'Check with `muster vm status` that the machine is powered on.',
    exitCode: 1,
  },
  ERR_VM_GUEST: {
    message: 'Cannot run a command in the machine {name}: {detail}.',
    hint: 'Wait until the machine has booted from its disk. `muster vm logs {name}` shows its progress.',
    exitCode: 3,
  },
  ERR_PROGRAM: {
    message: '`{program}` failed: {detail}.',
    hint: "Check that it is installed and in the agent's PATH. The overlay network requires iproute2.",
    exitCode: 1,
  },
  ERR_FETCH: {
    message: 'Cannot fetch {url}: {detail}.',
    hint: 'Check the network, HTTPS_PROXY and NO_PROXY. For offline machines, put the file in the configuration or the image.',
    exitCode: 1,
  },
  ERR_NOT_A_MACHINE: {
    message: 'This system does not run a muster image.',
    hint: 'muster does not manage users, files or mounts on other systems. Use `--root DIR` to work on a directory instead.',
    exitCode: 1,
  },
  ERR_OVERLAY_DEVICE: {
    message: 'The overlay device {device} cannot be used: {detail}.',
    hint: 'The agent needs /dev/net/tun (`modprobe tun`) and CAP_NET_ADMIN, and no other program may use the device.',
    exitCode: 1,
  },
  ERR_FORWARDER: {
    message: "The overlay's packet forwarder does not work: {detail}.",
    hint: 'See `journalctl -u muster-forwarder`. Without that unit, run `muster forwarder /run/muster` as root to see why.',
    exitCode: 1,
  },
  ERR_API_GUARD: {
    message: 'Cannot set up the firewall for the k3s API: {detail}.',
    hint: 'Install nftables (`nft`) and run the agent as root. k3s does not start without the firewall.',
    exitCode: 1,
  },
  ERR_SERVICE: {
    message: 'The service {name} cannot be {action}: {detail}.',
    hint: "Check its log: `journalctl -u {name}` on a machine, or the host's directory in a lab.",
    exitCode: 1,
  },
  ERR_SERVICE_HIDDEN: {
    message: 'The unit {path} overrides the one that muster generates for {name}.',
    hint: 'It was created by the k3s install script or manually. Run `systemctl disable --now {name}`, then delete the file. muster starts {name} automatically.',
    exitCode: 1,
  },
  ERR_K3S_DATA: {
    message: 'The k3s data at {path} cannot be used: {detail}.',
    hint: 'If you no longer need this data, move the directory aside and restart the agent. Nothing was changed.',
    exitCode: 1,
  },
  ERR_RESTORE: {
    message: 'etcd could not be restored: {detail}.',
    hint: 'The source is unchanged, and the node retries. If the cause cannot be fixed, run `muster recover` or `muster restore` with another source.',
    exitCode: 1,
  },
  ERR_RECOVERY_REFUSED: {
    message: 'Nothing was changed: {detail}.',
    hint: '{hint}',
    exitCode: 1,
  },

  // Images, disks, resets and rollouts.
  ERR_IMAGE_TOOLS: {
    message: 'Building an image needs {names}, which could not be installed: {detail}.',
    hint: 'On Debian and Ubuntu: apt-get install {packages}. On Fedora, the packages have the same names, except veritysetup and xz. `muster iso --base SOURCE` needs no tools.',
    exitCode: 1,
  },
  ERR_IMAGE_HOST: {
    message: 'Building an image requires Linux.',
    hint: 'Make the ISO from a base image instead: `muster iso --base SOURCE` (docs/guides/base-images.md).',
    exitCode: 1,
  },
  ERR_IMAGE_RIGHTS: {
    message:
      "Building the image's Debian root filesystem requires root, or a range in /etc/subuid for this user.",
    hint: 'Run the command with sudo; for another architecture, root may also have to register the emulator. `muster iso --base SOURCE` and `--from` need no privileges.',
    exitCode: 1,
  },
  ERR_IMAGE_MIRROR: {
    message: '`{mirror}` is not the URL of a Debian mirror.',
    hint: 'Pass either URLs, such as `--mirror http://mirror.example.com/debian`, or only whole lines of sources.list.',
    exitCode: 1,
  },
  ERR_BASE_IMAGE: {
    message: '{source} cannot be used as a base image: {detail}.',
    hint: 'Check the name, or download it again. Base images end in `.base`, and come from `muster image build --as-base`. Nothing was changed.',
    exitCode: 1,
  },
  ERR_BASE_DOWNLOAD: {
    message: 'The base image of this release could not be downloaded from {url}: {detail}.',
    hint: 'Try again, or copy the file to this computer and pass it with `--base FILE`. `--base none` builds an image instead. Nothing was changed.',
    exitCode: 1,
  },
  ERR_BASE_PUBLISHER: {
    message: 'The base image {source} is signed by {publisher}, not by the trusted key {trusted}.',
    hint: 'If you trust this publisher, get its public key separately, and pass it with `--base-key FILE`. Nothing was changed.',
    exitCode: 1,
  },
  ERR_BASE_MISMATCH: {
    message: 'The base image {source} does not fit this site: {detail}.',
    hint: 'Use another base image, or {remedy}.',
    exitCode: 1,
  },
  ERR_SITE_IMAGE_KEY: {
    message: "The site's image key {path} does not exist.",
    hint: 'Restore it from your backup, or copy the `signing.key` of earlier builds there: installed machines accept no other. If it is lost, see docs/guides/keys.md.',
    exitCode: 1,
  },
  ERR_FILE_ACCESS: {
    message: 'Cannot use {path}: {detail}.',
    hint: 'Check the path. If a command that ran as root has created its directory, take that back with `sudo chown -R $USER DIRECTORY`.',
    exitCode: 1,
  },
  ERR_FILE_SPACE: {
    message: 'Cannot write {path}: the disk or your quota is full.',
    hint: 'Free some space, and run the command again.',
    exitCode: 1,
  },
  ERR_IMAGE_COMMAND: {
    message: 'A build step failed: {command}: {detail}.',
    hint: 'The previous image is intact. Run the command again; finished stages are cached.',
    exitCode: 1,
  },
  ERR_IMAGE_CONTENT: {
    message: 'The image cannot be built: {detail}.',
    hint: 'Rebuild the root filesystem: with `--fresh`, or from its Dockerfile.',
    exitCode: 1,
  },
  ERR_IMAGE_MODULES: {
    message: 'The image would have drivers that cannot load: {detail}.',
    hint: 'Build with `--kernel full`, which keeps all kernel modules, and report this as a bug.',
    exitCode: 1,
  },
  ERR_IMAGE_AIRGAP: {
    message: '`--airgap {path}` cannot be used: {detail}.',
    hint: "Take k3s' images from the same release and architecture as `--k3s`. Create other archives with `docker save NAME -o FILE.tar`.",
    exitCode: 1,
  },
  ERR_IMAGE_SQUASHFS: {
    message: 'mksquashfs {version} cannot build an image for this user.',
    hint: 'Install squashfs-tools 4.6 or later. Version 4.5 works only as root, or where `unshare --map-root-user` is allowed.',
    exitCode: 1,
  },
  ERR_IMAGE_ROOT: {
    message: 'The root filesystem {source} cannot be used: {detail}.',
    hint: 'Check the name, or build and export the container image again. No image was written, and the previous one is intact.',
    exitCode: 1,
  },
  ERR_IMAGE_CONTRACT: {
    message: 'The root filesystem {source} lacks what muster needs: {detail}.',
    hint: 'Add these packages to its Dockerfile. `muster image check` lists them, and docs/reference/root-contract.md has the requirements.',
    exitCode: 1,
  },
  ERR_IMAGE_DEBIAN_TOOLS: {
    message: 'The root filesystem lacks {names}, and the build cannot get them from Debian: {detail}',
    hint: 'Install them in the root, or build it from `muster image dockerfile DISTRIBUTION`, which brings them along.',
    exitCode: 1,
  },
  ERR_IMAGE_TEST: {
    message: 'The image failed the step "{step}": {detail}.',
    hint: "The end of the machine's log is above, and all of it is in {log}. Repeat with --keep to look around in the machine.",
    exitCode: 1,
  },
  ERR_IMAGE_CHECKOUT: {
    message: 'This muster cannot build images: {path} does not exist.',
    hint: 'Build on your own computer rather than on a node, or reinstall muster. `muster iso --base SOURCE` works everywhere.',
    exitCode: 1,
  },
  ERR_IMAGE_KEY: {
    message: 'The signing key {path} cannot be used: {detail}.',
    hint: 'Installed machines trust only the Ed25519 key that signed their image: restore that file. A first build without --signing-key creates one.',
    exitCode: 1,
  },
  ERR_SECURE_BOOT_KEYS: {
    message: '{path} cannot be used for Secure Boot keys: {detail}.',
    hint: '`muster image keys DIR` creates the keys in a new directory. A build needs all of it but PK.key and KEK.key.',
    exitCode: 1,
  },
  ERR_MICROSOFT_CERTIFICATES: {
    message: "Microsoft's UEFI certificates are not available: {detail}.",
    hint: 'Pass a directory that has them with `--microsoft DIR`, such as a checkout of github.com/microsoft/secureboot_objects. `--microsoft none` is safe only for virtual machines.',
    exitCode: 1,
  },
  ERR_IMAGE_SECURE_BOOT: {
    message: 'This machine could not boot the image: {detail}.',
    hint: "Build it with `--secure-boot` and this machine's keys, or with keys from `muster image keys --replaces`. Nothing was written.",
    exitCode: 1,
  },
  ERR_IMAGE_FILE_SYSTEM: {
    message: "Version {version} of the image cannot mount XFS, which holds this machine's data.",
    hint: 'Build the image with muster 0.5.0 or later, from a root with xfsprogs and the kernel module xfs (docs/reference/root-contract.md). Nothing was written.',
    exitCode: 1,
  },
  ERR_ENCRYPTION: {
    message: 'The disk cannot be encrypted: {detail}.',
    hint: 'See the requirements in docs/guides/secure-boot.md, or remove `install.encrypt`. Nothing was written.',
    exitCode: 1,
  },
  ERR_TPM_SEAL: {
    message: 'The key of the disk cannot be sealed to the TPM: {detail}.',
    hint: "Enable the TPM and Secure Boot with the site's keys in the firmware, and boot again. The recovery key still opens the disk.",
    exitCode: 1,
  },
  ERR_FIRMWARE_KEYS: {
    message: "The firmware's Secure Boot variable {name} cannot be read or updated: {detail}.",
    hint: 'The firmware takes only updates that its own PK or KEK has signed. Enrol the keys manually: docs/guides/secure-boot.md.',
    exitCode: 1,
  },
  ERR_RECOVERY_KEY: {
    message: 'The recovery key is not available: {detail}.',
    hint: 'Use a backup with `--from FILE`, or the code on the screen of the locked machine with `--code`. `--operator-key` must be an operator key that the machine knew.',
    exitCode: 1,
  },
  ERR_IMAGE_CONFIG_SIZE: {
    message: 'The configuration is {bytes} bytes, but the ISO has room for only {most}.',
    hint: 'Download large files at boot, or add them to the image with `--tree`.',
    exitCode: 4,
  },
  ERR_IMAGE_COMMAND_LINE: {
    message:
      '--kernel-arguments is {bytes} bytes long, but the kernel would read only {most} of them; {detail}.',
    hint: 'Put the configuration on the ISO (`--config`), or in the image as `usr/lib/muster/config.d/NAME.yaml` (`--tree`).',
    exitCode: 2,
  },
  ERR_K3S_RELEASE: {
    message: 'Cannot download k3s {version}: {detail}.',
    hint: 'See https://github.com/k3s-io/k3s/releases for the available versions. Without internet access, download it elsewhere and pass its path, or set $MUSTER_K3S_RELEASES to a mirror.',
    exitCode: 1,
  },
  ERR_IMAGE_UNKNOWN: {
    message: '{path} is not a muster image: {detail}.',
    hint: 'Use the `muster.iso` file or the `image` directory that `muster image build` creates.',
    exitCode: 1,
  },
  ERR_DISK: {
    message: 'The disk {disk} failed: {detail}.',
    hint: 'Check the disk and its cable. An interrupted installation starts over when you boot the install media again.',
    exitCode: 1,
  },
  ERR_DISK_BUSY: {
    message: 'The disk {disk} is in use: {detail}.',
    hint: 'The disk or one of its partitions is mounted or in use (see `lsblk`), or another installation is running. An interrupted installation can be started over.',
    exitCode: 1,
  },
  ERR_DISK_TOO_SMALL: {
    message: 'The image does not fit on {disk}: {detail} ({size} bytes available, {needed} required).',
    hint: 'Use a larger disk, or set smaller sizes under `install.partitions`. Nothing was written.',
    exitCode: 1,
  },
  ERR_DISK_NONE: {
    message: 'No disk was selected: {detail}.',
    hint: "`muster install --dry-run` shows why each disk was skipped. Select one with `install.device`, or allow overwriting other systems' data with `install.wipe: foreign` (`--wipe`). Nothing was written.",
    exitCode: 1,
  },
  ERR_DATA_DISK: {
    message: 'A data disk cannot be used: {detail}.',
    hint: '{remedy} See docs/guides/disks.md.',
    exitCode: 1,
  },
  ERR_APP_BUILD: {
    message: 'Cannot build the release: {detail}.',
    hint: 'docs/reference/applications.md describes app.yaml. `muster app build --dry-run` renders it without pulling images.',
    exitCode: 1,
  },
  ERR_APP_HELM: {
    message: 'Cannot get Helm 4.2 or later: {detail}.',
    hint: 'Pass `--helm FILE` for this computer and for Linux on each architecture, or name a mirror in $MUSTER_HELM_RELEASES.',
    exitCode: 1,
  },
  ERR_APP_RELEASE: {
    message: 'Cannot use {source}: {detail}.',
    hint: 'Copy the release again, or make it with `muster app build`. The running version was not changed.',
    exitCode: 1,
  },
  ERR_APP_REFUSED: {
    message: 'The application was not changed: {detail}.',
    hint: '`muster app status` shows what the site runs.',
    exitCode: 1,
  },
  ERR_APP_BUSY: {
    message: 'The site is in the middle of changing {name}.',
    hint: 'Retry when `muster app status` shows that it has finished.',
    exitCode: 3,
  },
  ERR_APP_DISK: {
    message: 'The disk is too small for the release: unpacking it needs {needed}, and {spare} can be spared.',
    hint: 'Free up space under /var/lib/rancher on that node, or make the images smaller. The running version was not changed.',
    exitCode: 1,
  },
  ERR_APP_IN_BUCKET: {
    message: "No reachable node has {name}, and the site's key may not read it from the bucket: {detail}.",
    hint: 'Download that file with a key that may read the bucket, and pass it to `muster app apply`. `muster restore` and `muster recover` fetch it if you add --s3-credentials FILE.',
    exitCode: 3,
  },
  ERR_APP_MISSING: {
    message: 'No reachable node has release {release}.',
    hint: 'Supply it with `muster app apply`, or on a stick.',
    exitCode: 3,
  },
  ERR_APP_FAILED: {
    message: '{detail}',
    hint: 'Correct the cause, and apply again. `kubectl -n {namespace} get events` has more.',
    exitCode: 1,
  },
  ERR_FLEET_FILE: {
    message: 'Cannot use the fleet file {path}: {detail}.',
    hint: '`muster fleet add` creates it, `muster fleet remove` drops a site, and --file names another file.',
    exitCode: 1,
  },
  ERR_FLEET_SITE: {
    message: 'Cannot add {source} to the fleet: {detail}.',
    hint: 'Name a site folder or a configuration with a token and `muster.backup`. See docs/guides/fleet.md.',
    exitCode: 1,
  },
  ERR_FLEET_CREDENTIALS: {
    message: "The fleet's statuses are in a bucket, and there is no key to read them.",
    hint: 'Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or pass --s3-credentials FILE.',
    exitCode: 1,
  },
  ERR_FLEET_UNPROVEN: {
    message: 'Cannot promote {release} to {to}:{detail}.',
    hint: 'Try again later, or see `muster fleet status`. `muster fleet add --channel` puts a site on a channel, and `muster fleet remove` drops a retired one.',
    exitCode: 3,
  },
  ERR_FLEET_DOWNGRADE: {
    message: 'Cannot promote {release} to {to}, which has {present}.',
    hint: 'Sites take only a newer version of what they run. Check the order of the two channels.',
    exitCode: 1,
  },
  ERR_ALERTS_OFF: {
    message: 'This node sends no alerts.',
    hint: 'Set `muster.alerts.webhook_url`, and run `muster config apply`. Every node needs muster 0.5.0 for that.',
    exitCode: 1,
  },
  ERR_ALERTS_TEST: {
    message: '{node} could not call {detail}.',
    hint: "Check the URL and `format` in `muster.alerts`, and the node's uplink and proxy.",
    exitCode: 1,
  },
  ERR_NETBOOT: {
    message: 'Cannot serve network boot: {detail}.',
    hint: '{remedy} See docs/guides/netboot.md.',
    exitCode: 1,
  },
  ERR_NETBOOT_REFUSED: {
    message: 'The boot server sent no configuration: {detail}.',
    hint: 'Run `muster netboot status` on the node that serves, and open a new window if this one is over.',
    exitCode: 1,
  },
  ERR_INSTALL_INCOMPLETE: {
    message: 'The boot configuration is incomplete: {detail}.',
    hint: '`muster machine status` shows each error and its location. Fix them and reboot, or run `muster install` to install without those parts. Nothing was written.',
    exitCode: 4,
  },
  ERR_INSTALL_UNSUPPORTED: {
    message: 'The installer does not support this configuration: {detail}.',
    hint: 'Change or remove these keys; docs/reference/configuration.md lists the supported ones. Nothing was written.',
    exitCode: 4,
  },
  ERR_REGISTRY_REFERENCE: {
    message: "'{reference}' is not a valid image reference: {detail}.",
    hint: 'Write it as `oci:REGISTRY/REPOSITORY:TAG` or `oci:REGISTRY/REPOSITORY@sha256:DIGEST`.',
    exitCode: 2,
  },
  ERR_REGISTRY_SETTINGS: {
    message: 'The registry settings in {path} cannot be used: {detail}.',
    hint: 'Correct the file, or run the command as a user who may read it. See docs/guides/registries.md.',
    exitCode: 4,
  },
  ERR_REGISTRY_UNREACHABLE: {
    message: 'The connection to the registry {registry} failed: {detail}.',
    hint: 'Check the network and HTTPS_PROXY. A private CA belongs in /etc/rancher/k3s/registries.yaml on a node, and in ~/.docker/certs.d/{registry}/ca.crt on other computers.',
    exitCode: 1,
  },
  ERR_REGISTRY_DENIED: {
    message: 'The registry {registry} denied access to {repository}: {detail}.',
    hint: 'On a node, put the credentials in /etc/rancher/k3s/registries.yaml. On other computers, run `docker login {registry}`. Some registries also deny access to a repository that does not exist.',
    exitCode: 1,
  },
  ERR_REGISTRY_NOT_FOUND: {
    message: 'The image {reference} was not found: {detail}.',
    hint: 'Check the name and the tag, or push the image again.',
    exitCode: 1,
  },
  ERR_REGISTRY_RATE_LIMIT: {
    message: 'The registry {registry} is limiting the rate of requests: {detail}.',
    hint: 'Retry in {wait}. Registries allow more requests after a login, and a mirror avoids the limit.',
    exitCode: 1,
  },
  ERR_REGISTRY_RESPONSE: {
    message: 'The registry {registry} did not handle the request: {detail}.',
    hint: 'Check that this host is a container registry, and look at its log or status page.',
    exitCode: 1,
  },
  ERR_REGISTRY_DAMAGED: {
    message: 'The image {reference} is damaged: the data sent for {digest} has another digest.',
    hint: 'Retry. If it fails again, the copy in the registry or its mirror is damaged: delete it there, and push the image again.',
    exitCode: 1,
  },
  ERR_REGISTRY_PLATFORM: {
    message: 'The image {reference} is not available for {wanted}, only for {found}.',
    hint: 'Use an image that was built for this architecture. Nothing was changed.',
    exitCode: 1,
  },
  ERR_REGISTRY_KIND: {
    message: '{reference} is not {wanted}: {detail}.',
    hint: '`muster image build --from` takes a container image. Installs and upgrades take the result, which `muster image push` uploads.',
    exitCode: 1,
  },
  ERR_PUSH_KEY: {
    message: 'The image at {source} was not signed with this key.',
    hint: 'Pass the key of its build with `--signing-key FILE`. Nothing was pushed.',
    exitCode: 1,
  },
  ERR_IMAGE_SOURCE: {
    message: 'The image at {source} cannot be read: {detail}.',
    hint: 'Check the path. `--image` takes an image directory or a tar archive. `--source` takes `dir:PATH` for an image directory, `file:PATH` for a tar archive of one, or install media with a `muster` directory. Both take `oci:REGISTRY/REPOSITORY:TAG`.',
    exitCode: 1,
  },
  ERR_IMAGE_UNSIGNED: {
    message: 'The image at {source} is not signed.',
    hint: 'Only signed images can be installed. Build it with a key that the running image trusts. Nothing was changed.',
    exitCode: 1,
  },
  ERR_IMAGE_SIGNATURE: {
    message:
      'The image at {source} is not signed with a key that this system trusts, or its manifest was modified.',
    hint: 'Copy the image again from the build machine. If it was signed with a different key, export the public key there (`openssl pkey -in KEY -pubout -out key.pem`) and pass it with `muster upgrade --verify-key key.pem`. Nothing was changed.',
    exitCode: 1,
  },
  ERR_IMAGE_DAMAGED: {
    message: '{file} of the image is damaged: {detail}.',
    hint: 'Copy the image again. The running image and the last good one are unchanged.',
    exitCode: 1,
  },
  ERR_IMAGE_ARCHITECTURE: {
    message: 'The image is for another architecture: {detail}.',
    hint: "Use an image built for this machine's architecture. Nothing was changed.",
    exitCode: 1,
  },
  ERR_CARD: {
    message: 'The card cannot be set up: {detail}.',
    hint: "Write the card image unmodified, and save the site's configuration as site.yaml on the partition MUSTER. Nothing was changed.",
    exitCode: 1,
  },
  ERR_SEED: {
    message: "The hypervisor's settings for this machine cannot be used: {detail}.",
    hint: 'Correct them, and restart the machine. docs/guides/virtual-machines.md lists what muster reads. Nothing was changed.',
    exitCode: 1,
  },
  ERR_CLONED_DISK: {
    message: 'This disk was cloned after its first boot, and would give two machines one identity.',
    hint: 'Clone a template that has never booted. If you have only moved the machine, give it back the SMBIOS UUID that its console shows.',
    exitCode: 1,
  },
  ERR_ESP_FULL: {
    message: 'The boot partition has no room for another entry: {detail}.',
    hint: 'Remove files that do not belong to muster from the ESP, or reinstall with a larger `install.partitions.efi`. The running image is unchanged.',
    exitCode: 1,
  },
  ERR_IMAGE_EPOCH: {
    message: 'The image is older than this machine accepts: {detail}.',
    hint: 'This machine has run an image with a higher `--epoch`, which blocks downgrades. Build with that epoch or a higher one. Nothing was changed.',
    exitCode: 1,
  },
  ERR_IMAGE_REJECTED: {
    message: 'This machine has already rejected the image: {detail}.',
    hint: 'Use a different version, or retry this one with `--force`. Nothing was changed.',
    exitCode: 1,
  },
  ERR_IMAGE_NOT_NEWER: {
    message: 'The image is not newer than the installed one: {detail}.',
    hint: 'Build it with a higher version, or return to the previous image with `muster machine rollback`. Nothing was changed.',
    exitCode: 1,
  },
  ERR_IMAGE_UNPROVEN: {
    message:
      'Only the running image can become the recovery image, and only after it is marked good: {detail}.',
    hint: 'Upgrade to it first, then wait until `muster machine slots` shows it as good. Nothing was changed.',
    exitCode: 3,
  },
  ERR_SLOT_BUSY: {
    message: 'No slot can be overwritten now: {detail}.',
    hint: 'Wait until the running image is marked good (`muster machine slots`), or roll back with `muster machine rollback`. Nothing was changed.',
    exitCode: 3,
  },
  ERR_SLOT_TOO_SMALL: {
    message: 'The image does not fit into its slot: {detail}.',
    hint: 'Reinstall with larger slots (`install.partitions.state`). Nothing was changed.',
    exitCode: 1,
  },
  ERR_NOT_INSTALLED: {
    message: "muster is not installed on this machine's disk: {detail}.",
    hint: 'Boot the install media and run `muster install` first.',
    exitCode: 1,
  },
  ERR_SERVER_NEEDED: {
    message: 'The image is ready, but this server was not rebooted: {detail}',
    hint: 'Wait with `muster wait EtcdRedundant`, then run the same command again, or reboot the machine manually.',
    exitCode: 3,
  },
  ERR_IMAGES_BUSY: {
    message: 'Another command is changing the images of this machine (process {pid}).',
    hint: 'Wait for that upgrade or rollback to finish; `muster machine slots` shows the result. Nothing was changed.',
    exitCode: 1,
  },
  ERR_RELEASE_NOT_READY: {
    message: 'This node is not ready to activate the rollout: {detail}.',
    hint: 'The node retries automatically. `muster machine slots` shows what is installed. Nothing was changed.',
    exitCode: 3,
  },
  ERR_NOT_MOUNTED: {
    message: '{path} is not mounted: {detail}.',
    hint: 'See `journalctl -k -g muster` for the cause. Anything written to {path} now is lost at the next boot. Repair the partition {partition} or its disk, then reboot. Nothing was changed.',
    exitCode: 1,
  },
  ERR_ROLLBACK_NONE: {
    message: 'There is no image to roll back to: {detail}.',
    hint: '`muster machine slots` shows the installed images and which of them are marked good. Nothing was changed.',
    exitCode: 1,
  },
  ERR_ROLLBACK_LEVEL: {
    message:
      'The muster in image {version} is too old for this cluster, which has moved to protocol level {level}.',
    hint: 'Its agent would not start. Build the previous root with this muster and a higher version, and upgrade to that, or use --force. Nothing was changed.',
    exitCode: 1,
  },
  ERR_ALREADY_INSTALLED: {
    message: 'muster is already installed on {disk}: {detail}.',
    hint: 'Remove the install media and reboot, or replace the installation and all its data with `muster install --force`.',
    exitCode: 1,
  },
  ERR_IMAGE_KEYS: {
    message: 'No key for verifying images was found: {detail}.',
    hint: 'Trusted public keys are the `*.pem` files (Ed25519) in /usr/lib/muster/image-keys. Pass a different one with `--verify-key FILE`.',
    exitCode: 1,
  },
  ERR_VOLUME: {
    message: 'The volume operation failed: {detail}.',
    hint: '{remedy} See docs/guides/volumes.md.',
    exitCode: 1,
  },
  ERR_VOLUME_LOSS: {
    message: 'This would erase data that no other node is known to have: {detail}.',
    hint: 'Nothing was erased. {remedy} To erase it anyway, add `--accept-loss {claims}`.',
    exitCode: 1,
  },
  ERR_BACKUP_FAILED: {
    message: 'No backup was taken: {detail}.',
    hint: 'Run `muster why` on a server. To save an earlier backup, which needs no quorum, see `muster backup list` and use `--id`.',
    exitCode: 1,
  },
  ERR_BACKUP_NO_OPERATOR: {
    message: 'This cluster has no operator key to encrypt backups to.',
    hint: 'Use `k3s etcd-snapshot save` on a server. For your next cluster, use `muster token new`, which also creates an operator key.',
    exitCode: 1,
  },
  ERR_BACKUP_NOT_FOUND: {
    message: 'Backup {id} is not available: {detail}.',
    hint: '`muster backup list` shows the backups that the reachable nodes have.',
    exitCode: 1,
  },
  ERR_BACKUP_READ: {
    message: 'Cannot read the backup {path}: {detail}.',
    hint: 'Check the path and the permissions.',
    exitCode: 1,
  },
  ERR_SUPPORT_WRITE: {
    message: 'Cannot write the support bundle to {path}: {detail}.',
    hint: 'Check the path, its permissions and the free space.',
    exitCode: 1,
  },
  ERR_BACKUP_WRITE: {
    message: 'Cannot write to {path}: {detail}.',
    hint: 'Check the path, its permissions and the free space. No existing backup was changed.',
    exitCode: 1,
  },
  ERR_BACKUP_UNKNOWN: {
    message: '{name} is not a muster backup.',
    hint: 'Use a file from `muster backup FILE`, or an off-site copy. A plain snapshot of k3s is not one.',
    exitCode: 1,
  },
  ERR_BACKUP_TRUNCATED: {
    message: '{name} is incomplete: {detail}.',
    hint: 'Copy the file again, or use another backup.',
    exitCode: 1,
  },
  ERR_BACKUP_DAMAGED: {
    message: '{name} is damaged: {detail}.',
    hint: 'Use another copy, or another backup.',
    exitCode: 1,
  },
  ERR_BACKUP_UNTRUSTED: {
    message: '{name} cannot be trusted: {detail}.',
    hint: 'Do not restore it. Use another backup, and find out where this one came from.',
    exitCode: 1,
  },
  ERR_BACKUP_TOO_NEW: {
    message: '{name} was taken by a newer muster: {detail}.',
    hint: 'Use a muster that is at least as new as the one that took the backup.',
    exitCode: 1,
  },
  ERR_BACKUP_KEY: {
    message: '{name} cannot be opened with this key: {detail}.',
    hint: 'Use a key that was an operator key when the backup was taken: `restore` and `recover` take it as `--backup-key`. A key that was added later opens only later backups.',
    exitCode: 1,
  },
  ERR_RESET_MEMBER: {
    message:
      'This node holds etcd data and has not left the cluster: a {level} reset would delete that data.',
    hint: 'Start the agent and run `muster node leave`, or reset anyway with `--force`: `data` and `factory` keep a backup of the etcd data, `reinstall` keeps nothing.',
    exitCode: 1,
  },
  ERR_RESET_NOT_LEFT: {
    message:
      'This node has not left the cluster: after a {level} reset it would join as a new node, and its old entry would remain.',
    hint: 'Start the agent and run `muster node leave`, or reset anyway with `--force`; the other nodes will then report this one as missing.',
    exitCode: 1,
  },
  ERR_RESET_NO_MEDIUM: {
    message: 'No attached install media would reinstall this machine: {detail}.',
    hint: 'Attach muster install media whose configuration sets `install.auto: true`, or use `--force` if you will reinstall later or in another way. Nothing was changed.',
    exitCode: 1,
  },
  ERR_RESET_CARD: {
    message:
      "Install media cannot reinstall a Raspberry Pi: the board's firmware is on the card that would be erased.",
    hint: 'Use `--level factory`, or add `--force` and write the card again afterwards. Nothing was changed.',
    exitCode: 1,
  },
  ERR_SITE_SIGNATURE: {
    message: 'The nodes would reject the image at {source}: {detail}.',
    hint: 'Nodes trust only the keys in the image that they run. Build with the same signing key: `secrets/image.key` in the site folder, or `--signing-key FILE`. No rollout was started.',
    exitCode: 1,
  },
  ERR_SITE_SKEW: {
    message: 'The nodes cannot upgrade to this image: {detail}.',
    hint: 'Kubernetes upgrades one minor version at a time and does not support downgrades. No rollout was started.',
    exitCode: 1,
  },
  ERR_SITE_ARCHITECTURE: {
    message: 'Not all nodes can run this image: {detail}.',
    hint: 'Add an image for their architecture with another `--image`, or skip them with `--without {name}`. No rollout was started.',
    exitCode: 1,
  },
  ERR_IMAGE_SET: {
    message: 'The images cannot be rolled out together: {detail}.',
    hint: 'Build one image for each architecture, with the same `--image-version`, k3s and key. No rollout was started.',
    exitCode: 1,
  },
  ERR_SITE_NEWER: {
    message: 'The image is not newer than the one the nodes run: {detail}.',
    hint: 'Run `muster site upgrade`, build it with a higher version (`--image-version`), or skip these nodes with `--without {name}`. No rollout was started.',
    exitCode: 1,
  },
  ERR_SITE_ROOM: {
    message: 'Not all nodes have room for this image: {detail}.',
    hint: 'Build a smaller image, reinstall these nodes with larger slots (`install.partitions.state`), or skip them with `--without {name}`. No rollout was started.',
    exitCode: 1,
  },
  ERR_SITE_LEVEL: {
    message:
      'This site is at protocol level {level}, and this muster needs level {needed}. First upgrade every node to muster 0.5.0, and bring back or remove absent nodes.',
    hint: 'Use the command and an image of 0.5.0 for that. `muster get conditions` (AllUpgraded) names the nodes that hold the level down, and `muster node remove` removes one. Nothing was changed.',
    exitCode: 1,
  },
  ERR_SITE_ENTRY: {
    message: 'This node cannot distribute an image because it does not run a muster image.',
    hint: 'Start the rollout from a node that was installed from a muster image: `muster --host admin@ADDRESS rollout start --image SOURCE --operator-key FILE`.',
    exitCode: 1,
  },
  ERR_ROLLOUT_NONE: {
    message: 'There is no rollout.',
    hint: '`muster rollout start --image SOURCE --operator-key FILE` rolls out an image to every node.',
    exitCode: 1,
  },
  ERR_ROLLOUT_UNFINISHED: {
    message: 'The rollout of {target} is {state}, so no restart was requested.',
    hint: '`muster rollout status` shows what it waits for. Let it finish, or run `muster rollout abort --operator-key FILE`.',
    exitCode: 1,
  },
  ERR_ROLLOUT_REPLACED: {
    message: 'A newer rollout replaced this one: {detail}.',
    hint: '`muster rollout status` shows the current rollout.',
    exitCode: 1,
  },
} as const satisfies Record<string, CatalogueEntry>

export type ErrorCode = keyof typeof catalogue

/** All codes with their texts, for the documentation and its test. */
export const errorCatalogue: Readonly<Record<ErrorCode, CatalogueEntry>> = catalogue

/** An error that a user or an operator can do something about. */
export class MusterError extends Error {
  override readonly name = 'MusterError'
  readonly code: ErrorCode
  readonly hint: string
  readonly exitCode: ExitCode
  readonly details: Readonly<Record<string, string | number>>

  constructor(
    code: ErrorCode,
    details: Readonly<Record<string, string | number>> = {},
    options?: ErrorOptions,
  ) {
    const entry: CatalogueEntry = catalogue[code]
    super(fill(entry.message, details), options)
    this.code = code
    this.hint = fill(entry.hint, details)
    this.exitCode = entry.exitCode
    this.details = details
  }
}

function fill(template: string, details: Readonly<Record<string, string | number>>): string {
  return template.replaceAll(/\{(\w+)\}/g, (_, key: string) => String(details[key] ?? '?'))
}

/** ERR_CONFIG_UNREADABLE for a file, with the system's reason. */
export function unreadable(path: string, error: unknown): MusterError {
  return new MusterError('ERR_CONFIG_UNREADABLE', { path, detail: describeErrno(error) }, { cause: error })
}

/** The message of an error; of a `MusterError`, also its code and its hint. */
export function errorText(error: unknown): string {
  if (error instanceof MusterError)
    return `${error.code}: ${error.message}${error.message.includes('\n') ? '\n' : ' '}${error.hint}`
  return messageOf(error)
}

/** The error's message, without the hint that a command would print. */
export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}

/** ERR_USAGE: the caller's input is wrong. */
export function usage(detail: string): MusterError {
  return new MusterError('ERR_USAGE', { detail })
}

/** Whether this is a `MusterError` or an `AgentError` with one of these codes. */
export function hasCode(error: unknown, ...codes: readonly ErrorCode[]): boolean {
  return error instanceof Error && 'code' in error && codes.some((code) => code === error.code)
}
