#!/bin/bash
# ActiveRecord 6.1.7 (Debian 12's ruby-activerecord): remove_column and rename_column turn a virtual table into an ordinary
# table of the same name, and report success.
#
# SQLite refuses to alter a virtual table, so add_column fails as one would expect. The other changes never ask SQLite: the
# adapter copies the rows to a table that it builds from PRAGMA table_info, and drops the original. The module and its
# arguments are lost. The example uses SQLite's own R*Tree module. The output seen is in `expected` below. Needs Debian 12
# with ruby and ruby-sqlite3.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
apt-get download -qq 'ruby-active'{record,model,support}'=2:6.1.7.10*' ruby-concurrent ruby-i18n ruby-tzinfo ruby-zeitwerk >&2
for package in *.deb; do dpkg -x "$package" root; done
cat >finding.rb <<'RUBY'
require "active_record"

ActiveRecord::Base.establish_connection(adapter: "sqlite3", database: ":memory:")
db = ActiveRecord::Base.connection
puts "ActiveRecord #{ActiveRecord::VERSION::STRING[0, 5]}"
{ add_column: %i[z float], rename_column: %i[high top], remove_column: %i[high] }.each do |change, arguments|
  db.execute("CREATE VIRTUAL TABLE spans USING rtree(id, low, high)")
  db.execute("INSERT INTO spans VALUES (1, 2, 3)")
  db.send(change, :spans, *arguments)
  puts "#{change}: #{db.select_value("SELECT sql FROM sqlite_master WHERE name = 'spans'")[/^[^(]*/].strip}"
rescue ActiveRecord::StatementInvalid => e
  puts "#{change}: #{e.message}"
ensure
  db.drop_table(:spans)
end
RUBY
expected='ActiveRecord 6.1.7
add_column: SQLite3::SQLException: virtual tables may not be altered
rename_column: CREATE TABLE "spans"
remove_column: CREATE TABLE "spans"'
seen=$(RUBYLIB=$(printf '%s:' "$dir"/root/usr/share/rubygems-integration/all/gems/*/lib{,/concurrent-ruby} \
    "$dir/root/usr/lib/ruby/vendor_ruby") /usr/bin/ruby finding.rb)
printf '%s\n' "$seen"
[ "$seen" = "$expected" ] || { printf 'changed; it was:\n%s\n' "$expected" >&2; exit 1; }
