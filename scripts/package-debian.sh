# The Debian package; scripts/package.sh reads this file.

# package_debian FOLDER ARCHITECTURE: made of the tarball's folder, which it takes.
package_debian() {
  local folder=$1 architecture=$2 root=$build/root files=$BFS_ROOT/packaging/debian
  local share docs maintainer helper shell script
  share=$root/usr/share
  docs=$share/doc/bfs-drive
  mkdir -p "$root"/{DEBIAN,usr/{bin,sbin,lib}} "$docs" "$share"/{bfs-drive,man/man{1,8}} \
    "$share"/{bash-completion/completions,zsh/vendor-completions,fish/vendor_completions.d}

  mv "$folder"/{docs,CHANGELOG.md,THIRD-PARTY-NOTICES} "$docs/"
  mv "$folder/monitoring" "$share/bfs-drive/"
  mv "$folder/LICENSE" "$docs/copyright"
  printf '\nThe copyrights and licences of the third-party software in this package are in\n%s.\n' \
    /usr/share/doc/bfs-drive/THIRD-PARTY-NOTICES >>"$docs/copyright"
  sed "1s/(.*)/($version)/" "$files/changelog" | gzip -9n >"$docs/changelog.gz"
  gzip -9n <"$folder/bfs.1" >"$share/man/man1/bfs-drive.1.gz"
  rm "$folder/bfs.1"
  mv "$folder" "$root/usr/lib/bfs"

  # The name bfs is a matter for the maintainer script.
  ln -s ../lib/bfs/bfs "$root/usr/bin/bfs-drive"
  for helper in mount.bfs mount.fuse.bfs umount.fuse.bfs; do
    ln -s ../lib/bfs/bfs "$root/usr/sbin/$helper"
    gzip -9n <<<".so man1/bfs-drive.1" >"$share/man/man8/$helper.8.gz"
  done
  run_bfs completion bash --name bfs-drive >"$share/bash-completion/completions/bfs-drive"
  run_bfs completion zsh --name bfs-drive >"$share/zsh/vendor-completions/_bfs-drive"
  run_bfs completion fish --name bfs-drive >"$share/fish/vendor_completions.d/bfs-drive.fish"
  for shell in bash zsh fish; do
    run_bfs completion "$shell" >"$share/bfs-drive/bfs.$shell"
  done

  maintainer=$(sed -n '0,/^ -- /s/^ -- \(.*>\).*/\1/p' "$files/changelog")
  sed "s/@VERSION@/$version/; s/@ARCHITECTURE@/$architecture/; s/@MAINTAINER@/$maintainer/
    s/@KIB@/$(du -sk --apparent-size "$root/usr" | cut -f 1)/" "$files/control" >"$root/DEBIAN/control"
  for script in postinst prerm; do
    install "$files/maintainer-script" "$root/DEBIAN/$script"
  done
  install -m 644 "$files/triggers" "$root/DEBIAN/"
  (cd "$root" && find usr -type f -print0 | sort -z | xargs -0 md5sum >DEBIAN/md5sums)
  chmod -R go=u-w "$root"
  dpkg-deb --root-owner-group --build "$root" "$output/bfs-drive_${version}_$architecture.deb" >/dev/null
}
