#!/bin/sh
# Opens an encrypted disk, as a part of init.sh. docs/guides/secure-boot.md describes it for users.
#
# Anyone who has the disk can rewrite its LUKS2 header. So only the volume's key is taken from there, by the TPM or by the
# recovery key, and cipher and offset are fixed here. The TPM releases the key under the policy in
# src/os/secure/tpm-policy.ts. `end_unsealing` must run before anything is mounted that the image's hash does not cover.
# shellcheck disable=SC2154 # init.sh sets top, state, mode, root, disk and part.
# shellcheck disable=SC2013 # Seals and consoles have no spaces.
# shellcheck disable=SC3045 # busybox has `read -s`.
tpmDevice=/dev/tpmrm0
signatures=/.extra/tpm2-pcr-signature.json
# A directory in memory, as the image's programs see it, and as this shell does.
inside=/run/unlock
work=$top$inside
# A locked machine reboots after this long: what the TPM objects to may have passed.
lockedSeconds=900
encrypted=''

pcr() { tr A-F a-f 2>/dev/null <"/sys/class/tpm/tpm0/pcr-sha256/$1"; }
tpm() { TPM2TOOLS_TCTI=device:$tpmDevice chroot "$top" tpm2 "$@" -Q 2>>"$work/log"; }

# Sends a command to the TPM, and prints the head of its response.
tpm_send() { { cat >&3 && dd bs=4096 count=1 <&3 2>/dev/null; } 3<>$tpmDevice | hexdump -n 10 -v -e '1/1 "%02x"'; }

# The content of a variable of the firmware as hex, without its attributes.
variable() {
  mkdir -p /run/efivars
  mount -t efivarfs -o ro efivarfs /run/efivars 2>/dev/null || return 0
  tail -c +5 "/run/efivars/$1" 2>/dev/null | hexdump -v -e '1/1 "%02x"'
  umount /run/efivars
}
has_secure_boot() { [ "$(variable SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c)" = 01 ]; }
firmware_has_tpm() { [ -n "$(variable StubPcrKernelImage-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f)" ]; }

# Either copy of the header counts: a power loss may have torn the other.
is_encrypted() { [ "$(hex_at "$1" 0 6)" = 4c554b53babe ] || [ "$(hex_at "$1" 65536 6)" = 534b554cbabe ]; }

# items PATTERN: the texts in the header's tokens that match, from both copies.
items() { head -c 131072 "/dev/$part" | tr -cs 'A-Za-z0-9+/=:.-' '\n' | grep -xE "$1" | sort -u; }

signed_field() { sed -n "s/.*\"$1\":\"\([^\"]*\)\".*/\1/p" $signatures 2>/dev/null; }
seal_field() { echo "$1" | cut -d: -f"$2" | base64 -d >"$work/$3"; }

# refuse CULPRIT REASON: notes why the TPM gives no key. The culprit is `image` if another image might get it.
refuse() {
  culprit=$1 why=$2
  return 1
}

# unseal SEAL: writes the key to $work/key. The session is salted, so the key is encrypted on its way from the TPM.
unseal() {
  seal_field "$1" 3 signer && seal_field "$1" 4 public && seal_field "$1" 5 private &&
    tpm load -C $inside/primary -u $inside/public -r $inside/private -c $inside/sealed ||
    refuse machine "this is not the TPM that sealed the key: it was cleared, or the disk is in another machine" || return
  signed_field sig | base64 -d >"$work/signature"
  # shellcheck disable=SC2059 # The format is the bytes of the policy.
  printf "$(signed_field pol | sed 's/../\\x&/g')" >"$work/policy"
  { printf '\000\013' && printf %b "$(tail -c +3 "$work/signer" | sha256sum | sed 's/ .*//; s/../\\x&/g')"; } >"$work/name"
  session=$inside/session
  tpm loadexternal -C o -u $inside/signer -c $inside/loaded &&
    tpm verifysignature -c $inside/loaded -g sha256 -f rsassa -m $inside/policy -s $inside/signature -t $inside/ticket &&
    tpm startauthsession --policy-session -c $inside/primary -S $session &&
    tpm policypcr -S $session -l sha256:11 &&
    tpm policyauthorize -S $session -i $inside/policy -n $inside/name -t $inside/ticket ||
    refuse image "the TPM does not accept the measurement of this boot entry (PCR 11)" || return
  tpm policypcr -S $session -l sha256:7,12 && tpm unseal -c $inside/sealed -p session:$session -o $inside/key && return
  refuse machine "the TPM refuses to unseal the key"
}

ask_tpm() {
  if [ ! -e $tpmDevice ]; then
    firmware_has_tpm || refuse machine "this machine has no TPM 2.0, or it is disabled in the firmware" || return
    refuse image "the kernel has found no TPM, although the firmware has one"
    return
  fi
  case $(pcr 12) in *[!0]*)
    refuse tampering "something was added to the kernel command line or the initrd (PCR 12)"
    return
    ;;
  esac
  seals=$(items "[0-9a-f]{64}:$(pcr 7):.*")
  if [ -z "$seals" ]; then
    has_secure_boot || refuse machine "Secure Boot is off, or the firmware lacks the site's keys, as on a new board" || return
    refuse machine "the keys or revocations of Secure Boot have changed (PCR 7), as after a firmware or dbx update"
    return
  fi
  seals=$(echo "$seals" | grep "^$(signed_field pkfp):") ||
    refuse image "this boot entry is not signed with a key that may unlock the disk" || return
  # The same template as in src/os/disk/platform.ts: it gives the same key in the same TPM.
  tpm createprimary -C o -g sha256 -G ecc256:aes128cfb -c $inside/primary \
    -a 'fixedtpm|fixedparent|sensitivedataorigin|userwithauth|noda|restricted|decrypt' ||
    refuse image "the TPM cannot be used: $(tail -n 1 "$work/log")" || return
  for seal in $seals; do unseal "$seal" && return; done
  return 1
}

# Extends PCR 11 with `leave-initrd` (TPM2_PCR_Event), so that no signed measurement matches until the next boot. Also
# on a plain disk: a thief could put one in the place of the encrypted one, and log in there.
end_unsealing() {
  [ -e $tpmDevice ] || return 0
  command='\200\002\0\0\0\051\0\0\001\074\0\0\0\013\0\0\0\011\100\0\0\011\0\0\0\0\0\0\014leave-initrd'
  for _ in 1 2 3; do
    # shellcheck disable=SC2059 # The format is the bytes of the command.
    case $(printf "$command" | tpm_send) in 8002????????00000000) return 0 ;; esac
  done
  # Without Secure Boot, PCR 7 has a value for which nothing is sealed.
  ! has_secure_boot
}

# map_volume NAME PARTITION KEY: sets up /dev/mapper/NAME. The key is in hex, and never an argument of a program.
map_volume() {
  sectors=$((($(cat "/sys/class/block/$2/size") - 4096) / 8 * 8))
  echo "0 $sectors crypt aes-xts-plain64 $3 0 /dev/$2 4096 2 sector_size:4096 allow_discards" |
    dmsetup create "$1" --noudevsync >/dev/null 2>&1 || return 1
  [ -e "/dev/mapper/$1" ] || dmsetup mknodes "$1" >/dev/null 2>&1
}

# --- a locked disk ---------------------------------------------------------------------------------------------

on_esp() {
  esp=$(partition_of "$disk" muster-esp) && mkdir -p /run/efi &&
    mount -t vfat -o nosuid,nodev,noexec,sync "/dev/$esp" /run/efi || return
  "$@"
  result=$?
  umount /run/efi
  return $result
}

# Sets `counted` to the running boot entry if the loader has counted this try, and `uncounted` to its name before that.
find_counted() {
  [ "$mode" = installed ] || return 1
  for counted in /run/efi/EFI/Linux/muster_*+*-*.efi; do
    head -c 1048576 "$counted" 2>/dev/null | grep -q "muster.mode=installed muster.root=$root" || continue
    tries=${counted##*+}
    tries=${tries%.efi}
    echo "$tries" | grep -qxE '(0|[1-9][0-9]?)-[1-9][0-9]?' || continue
    uncounted=${counted%+*}+$((${tries%-*} + 1))-$((${tries#*-} - 1)).efi
    case $uncounted in *-0.efi) uncounted=${uncounted%-0.efi}.efi ;; esac
    [ -e "$uncounted" ] || return 0
  done
  return 1
}

can_fall_back() {
  find_counted || return 1
  for entry in /run/efi/EFI/Linux/muster_*.efi; do
    case $entry in *+*) ;; *) return 0 ;; esac
  done
  return 1
}

return_try() { find_counted && mv "$counted" "$uncounted"; }

# Install media that stays attached hands over to the disk only a few times in a row: src/os/disk/firmware.ts.
forget_handovers() {
  mkdir -p "$work/variables"
  mount -t efivarfs efivarfs "$work/variables" 2>/dev/null || return 0
  name=variables/MusterHandovers-6d757374-6572-4e56-8152-636f756e7465
  [ ! -e "$work/$name" ] || { chroot "$top" /usr/bin/chattr -i "$inside/$name" && rm "$work/$name"; }
  umount "$work/variables"
}

# Prints the QR code for the next operator key, in its quiet zone. Fails if the header has none.
next_qr_code() {
  # shellcheck disable=SC2046 # One argument per code.
  set -- $(items 'qr:[0-9a-f]{12}:[0-3.]{577}')
  [ $# -gt 0 ] || return 1
  shift $((${shown:=0} % $#))
  shown=$((shown + 1))
  blank=$(printf %033d 0)
  printf '\n\033[97;40m'
  echo "$blank.$blank.${1##*:}.$blank.$blank" | tr . '\n' | sed 's/.*/  0000&0000/; s/0/█/g; s/1/▄/g; s/2/▀/g; s/3/ /g'
  printf '\033[0m  The code for the operator key %s\n' "$(echo "$1" | cut -d: -f2)"
}

instructions() {
  printf '\nThe disk of this machine is locked: %s.\n\n' "$why"
  if [ "$culprit" = tampering ]; then
    echo "It does not take its recovery key in this state. See docs/guides/secure-boot.md."
    return
  fi
  node=$(items 'node:[a-z0-9.-]+' | head -n 1 | cut -d: -f2)
  echo "To get its recovery key, ask any other node of the site:"
  echo "  muster recovery-key ${node:-NODE} --operator-key KEY"
  echo "If none is running, use the code for your operator key:"
  echo "  muster recovery-key --code 'CODE' --operator-key KEY"
  for item in $(items 'code:[0-9a-f]{12}:[0-9A-Z]{103}'); do
    printf '\nCode for the operator key %s:\n' "$(echo "$item" | cut -d: -f2)"
    echo "${item##*:}" | sed 's/......../& /g; s/^\(.\{63\}\)/\1\n  /; s/^/  /'
  done
  echo
}

# try_key TEXT FILE: writes the volume's key to $work/key if the digits of the text are the recovery key.
try_key() {
  printf %s "$(echo "$1" | tr -cd 0-9 | sed 's/...../&-/g; s/-$//')" |
    chroot "$top" cryptsetup luksDump --disable-locks --batch-mode --key-file - \
      --dump-volume-key --volume-key-file "$inside/$2" "/dev/$part" >/dev/null 2>&1 && mv "$work/$2" "$work/key"
}

# prompt CONSOLE: a serial console does not echo, because it is often logged.
prompt() {
  [ "$culprit" != tampering ] || { instructions; return; }
  case $1 in tty[0-9]*) hidden='' ;; *) hidden=-s ;; esac
  hasQr=''
  [ -z "$hidden" ] && next_qr_code && hasQr=1
  instructions
  # On a small screen, it has scrolled away.
  [ -z "$hasQr" ] || echo "Press Enter to show the QR code again, or that for the next operator key."
  # shellcheck disable=SC2086,SC2229 # An option, or nothing.
  while printf 'Recovery key: ' && read -r $hidden typed; do
    if [ -z "$typed" ] && [ -n "$hasQr" ] && next_qr_code; then continue; fi
    if try_key "$typed" "key-$1"; then
      # Takes the key off the screen.
      [ -n "$hidden" ] || printf '\033c'
      echo
      return
    fi
    printf '\nThat is not the recovery key of this disk: it has 8 groups of 5 digits.\n'
  done
}

# On arm64, the firmware may name only a serial port although there is a screen.
consoles() {
  cat /sys/class/tty/console/active
  grep -q 'tty[0-9]' /sys/class/tty/console/active || [ ! -e /sys/class/graphics/fb0 ] || echo tty0
}

# Waits for the recovery key on every console, or reboots. The wait is not one of the image's tries.
wait_for_key() {
  warn "the disk is locked: $why"
  isReturned=''
  on_esp return_try && isReturned=1
  forget_handovers
  prompts=''
  for console in $(consoles); do
    prompt "$console" <>"/dev/$console" >&0 2>&0 &
    prompts="$prompts $!"
  done
  end=$(($(uptime_seconds) + lockedSeconds))
  until [ -s "$work/key" ]; do
    [ "$(uptime_seconds)" -lt $end ] || { sync; reboot -f; }
    sleep 3
    # A keyboard may be plugged in now.
    load_drivers
  done
  # shellcheck disable=SC2086 # One argument per process.
  kill $prompts 2>/dev/null
  [ -z "$isReturned" ] || on_esp mv "$uncounted" "$counted"
}

# Sets up /dev/mapper/muster-config and sets `encrypted`, if the disk is encrypted. Nothing can be unsealed afterwards.
unlock_disk() {
  culprit='' why='' by=tpm
  if part=$(partition_of "$disk" muster-config) && is_encrypted "$part"; then
    encrypted=1
    mkdir -p "$work"
    tell "unlocking the disk"
    ask_tpm || rm -f "$work/key"
  fi
  if ! end_unsealing; then
    [ -n "$encrypted" ] || fail "the TPM does not respond: repair it, or disable it in the firmware"
    rm -f "$work/key"
    refuse tampering "the TPM does not respond: repair it, or disable it in the firmware"
  fi
  [ -n "$encrypted" ] || return 0
  if [ ! -s "$work/key" ]; then
    # A new image that cannot unlock the disk is a bad image, if there is a good one to return to.
    if [ "$culprit" = image ] && on_esp can_fall_back; then fail "$why"; fi
    wait_for_key
    by=recovery-key
  fi
  modprobe -a dm_crypt aesni_intel xts 2>/dev/null
  map_volume muster-config "$part" "$(hexdump -v -e '1/1 "%02x"' "$work/key")" || fail "the kernel cannot decrypt the disk"
  rm -rf "$work"
  echo $by >"$state/unlocked"
  tell "disk unlocked ($by)"
}

# device_of GPT-NAME: the device with the file system of this partition. If /config is encrypted, so are the data, with a
# key from there: a plain partition in their place is never mounted.
device_of() {
  part=$(partition_of "$disk" "$1") || return 1
  if [ -z "$encrypted" ]; then
    echo "/dev/$part"
    return
  fi
  [ -e "/dev/mapper/$1" ] || map_volume "$1" "$part" "$(cat "$top/config/keys/$1")"
  echo "/dev/mapper/$1"
}
