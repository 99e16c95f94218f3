# Tests the extension under ActiveRecord, with the initializer and the example of docs/ecosystem.md.
#
# Usage: ruby activerecord_host.rb EXTENSION
#
# Most operations run on two models, one over an ordinary table and one over Ringlet's, and must give the same Ruby
# values. The remaining checks cover the differences that docs/ecosystem.md lists.
require "active_record"
require "active_support/core_ext/numeric/time"
require "securerandom"

EXTENSION = ARGV.fetch(0)
NOON = Time.utc(2026, 12, 1, 12)
$failed = false

def expect(got, want, line = caller_locations(1, 1).first.lineno)
  return if got.inspect == want.inspect
  puts "FAILED: line #{line}", "    got  #{got.inspect}", "    want #{want.inspect}"
  $failed = true
end

# Runs the block with each model, and compares the results.
def compare(models)
  want, got = models.map { |model| yield model }
  raise "the ordinary table gives nothing" if want.nil? || want == []
  expect(got, want, caller_locations(1, 1).first.lineno)
end

def error_of
  yield
  nil
rescue StandardError => e
  e.class
end

def connect(database)
  ActiveRecord::Base.establish_connection(adapter: "sqlite3", database: database)
end

def connection
  ActiveRecord::Base.connection
end

# Returns the models PlainName and Name. The block is the body of both classes.
def create_models(name, columns, &body)
  connection.execute("CREATE TABLE plain_#{name.tableize}(#{columns})")
  connection.execute("CREATE VIRTUAL TABLE #{name.tableize} USING ringlet(#{columns})")
  ["Plain#{name}", name].map { |model| Object.const_set(model, Class.new(ActiveRecord::Base, &body)) }
end

def uuid(number)
  format("%08x-0000-4000-8000-000000000000", number)
end

def list(relation)
  relation.map(&:attributes)
end

# Runs the block as a migration in a transaction, as `db:migrate` does.
def migrate(version, &body)
  migration = Class.new(ActiveRecord::Migration[6.1]) { define_method(:up, &body) }.new("Step#{version}", version)
  ActiveRecord::Migrator.new(:up, [migration], ActiveRecord::SchemaMigration).migrate
  Product.reset_column_information
end

def test_values(items)
  compare(items) do |m|
    m.create!(id: uuid(1), name: "Zoë", price: BigDecimal("19.90"), weight: 0.1, active: false, stock: 2**62,
              day: Date.new(2026, 12, 1), opens: "09:30:15", details: { "tags" => [1, nil] }, photo: "\xff\0".b,
              created_at: NOON + 0.125, updated_at: NOON.in_time_zone("Asia/Kolkata"))
    m.create!(id: uuid(2), name: "", price: 100, created_at: NOON + 1.day, updated_at: NOON)
    m.insert_all!([{ id: uuid(3), name: "bulk", price: "9.05", created_at: NOON - 1.day, updated_at: NOON }])
    list(m.order(:price))
  end
  [{ id: uuid(1) }, { id: [uuid(2), uuid(3), "not a UUID"] }, { active: false }, { active: true }, { day: nil },
   { price: BigDecimal("19.9") }, { price: 10..100 }, { day: Date.new(2026, 11, 1)..Date.new(2026, 12, 1) },
   { opens: "09:30:15" }, { created_at: (NOON + 0.125).in_time_zone("Hawaii") }, { created_at: NOON...NOON + 1.day },
   ["created_at > ? OR price < ?", NOON + 1, BigDecimal("9.5")]].each do |condition|
    compare(items) { |m| [condition, m.where(condition).order(:id).ids, m.where.not(condition).order(:id).ids] }
  end
  compare(items) { |m| [m.sum(:price), m.minimum(:price), m.maximum(:created_at), m.group(:active).count] }
  compare(items) { |m| [m.first.id, m.last.id, m.exists?(uuid(4)), m.find_in_batches(batch_size: 2).map(&:size)] }
  compare(items) { |m| [m.primary_key, %w[name price weight active stock day opens photo created_at].map { m.columns_hash[_1].type }] }
end

# ActiveRecord finds a column's type by searching the declared type for words. None may select a wrong one.
def test_cql_types
  values = { timestamp: NOON, timeuuid: "00000000-0000-1000-8000-000000000000", inet: "10.0.0.1", duration: "1h",
             decimal: BigDecimal("1.25"), varint: "1#{'0' * 30}", numeric: BigDecimal("2.5"), float: 0.5, tinyint: 1,
             ascii: "a", "list<timestamp>": '["2026-12-01T12:00:00.000Z"]' }
  names = values.keys.map { "a_#{_1[/\w+/]}" }
  columns = names.zip(values.keys).map { _1.join(" ") }.join(", ")
  connection.execute("CREATE VIRTUAL TABLE samples USING ringlet(id INTEGER PRIMARY KEY, #{columns})")
  model = Class.new(ActiveRecord::Base) { self.table_name = "samples" }
  attributes = names.zip(values.values).to_h
  model.create!(id: 1, **attributes)
  expect(model.where(attributes).pluck(*names), [values.values])
end

def test_writes(items)
  compare(items) { |m| error_of { m.create!(id: uuid(1), name: "duplicate") } }
  compare(items) { |m| error_of { m.create!(id: uuid(4)) } }
  compare(items) { |m| error_of { m.find(uuid(4)) } }
  compare(items) { |m| m.create_or_find_by!(id: uuid(1)) { _1.name = "duplicate" }.name }
  compare(items) do |m|
    item, stale = m.find(uuid(1)), m.find(uuid(1))
    item.update!(price: item.price + BigDecimal("0.10"), active: nil, updated_at: NOON + 60)
    item.increment!(:stock)
    [error_of { stale.update!(name: "stale") }, item.reload.attributes]
  end
  compare(items) { |m| [m.order(:price).limit(2).update_all(weight: 2.5), list(m.order(:id))] }
  compare(items) do |m|
    inside = nil
    m.transaction do
      m.find(uuid(1)).destroy!
      m.create!(id: uuid(5), name: "rolled back")
      inside = m.order(:id).ids
      raise ActiveRecord::Rollback
    end
    m.transaction do
      m.find(uuid(2)).destroy!
      m.transaction(requires_new: true) do
        m.delete_all
        raise ActiveRecord::Rollback
      end
    end
    [inside, list(m.order(:id))]
  end
end

def test_composite_key
  readings = create_models("Reading", "item_id UUID, ts DATETIME, celsius REAL, PRIMARY KEY (item_id, ts DESC)") do
    self.primary_key = nil
  end
  compare(readings) do |m|
    m.transaction { 30.times { |i| m.create!(item_id: uuid(i % 3), ts: NOON + i * 1.5, celsius: i) } }
    [m.count, m.where(celsius: 10..).group(:item_id).count, m.distinct.count(:item_id)]
  end
  compare(readings) { |m| list(m.order(:item_id, :ts).limit(7).offset(7)) }
  compare(readings) { |m| list(m.where(item_id: uuid(0), ts: ...NOON + 9).order(ts: :desc).limit(2)) }
  compare(readings) { |m| list(m.where("(item_id, ts) > (?, ?)", uuid(0), NOON + 10).order(:item_id, :ts).limit(9)) }
  compare(readings) do |m|
    [m.where(item_id: uuid(0), ts: NOON + 9).update_all(celsius: -1), m.where(ts: NOON + 20..).delete_all,
     list(m.order(:ts))]
  end
  PlainItem.has_many :readings, class_name: "PlainReading", foreign_key: :item_id
  Item.has_many :readings
  compare([PlainItem, Item]) do |m|
    [m.joins(:readings).count, m.preload(:readings).order(:id).map { _1.readings.map(&:ts).sort }]
  end
end

def test_example
  CreateProducts.migrate(:up)
  now = Time.now
  product = Product.create!(name: "lamp", price: "19.90", created_at: now)
  expect(Product.where(created_at: now, updated_at: product.updated_at).ids, [product.id])
  expect([product.active, product.reload.active, product.created_at], [nil, true, now.utc.floor(3)])
  expect(error_of { Product.insert_all([product.attributes]) }, ActiveRecord::StatementInvalid)
end

def test_migrations
  expect(error_of { connection.add_column(:products, :stock, :integer) }, ActiveRecord::StatementInvalid)
  expect(error_of { connection.remove_column(:products, :price) }, ActiveRecord::MigrationError)
  connection.remove_column(:plain_readings, :celsius)
  migrate(1) do
    execute "SELECT ringlet_cql('ALTER TABLE products ADD stock bigint')"
    execute "SELECT ringlet_cql('CREATE INDEX ON products (name)')"
    execute "UPDATE products SET stock = 7"
  end
  expect(Product.where(name: "lamp").pluck(:stock), [7])
  rebuild = proc do
    execute "CREATE VIRTUAL TABLE new_products USING ringlet(id UUID PRIMARY KEY, title TEXT)"
    execute "INSERT INTO new_products SELECT id, name FROM products"
    drop_table :products
    rename_table :new_products, :products
  end
  expect(error_of { migrate(2) { instance_exec(&rebuild); raise "interrupted" } }, StandardError)
  expect(Product.pluck(:name, :stock), [["lamp", 7]])
  migrate(2, &rebuild)
  expect([Product.column_names, Product.pluck(:title)], [%w[id title], ["lamp"]])
  CreateProducts.migrate(:down)
  CreateProducts.migrate(:up)
  Product.reset_column_information
  expect(Product.count, 0)
end

# Prepares a test database as Rails does: it loads structure.sql, and empties every table.
def test_database_tasks
  tasks = ActiveRecord::Tasks::DatabaseTasks
  tasks.structure_load_flags = ["-cmd '.load #{EXTENSION}'"]
  tasks.structure_dump({ adapter: "sqlite3", database: "app.db" }, "structure.sql", Dir.pwd)
  tasks.structure_load({ adapter: "sqlite3", database: "test.db" }, "structure.sql", Dir.pwd)
  expect($?.success?, true)
  connect("test.db")
  Product.create!(name: "truncated")
  connection.truncate_tables(*connection.tables)
  connection.execute("CREATE VIRTUAL TABLE notes USING ringlet(id INTEGER PRIMARY KEY)")
  Product.create!(name: "lamp")
  expect(Product.pluck(:name), ["lamp"])
end

documentation = File.read("#{__dir__}/../../../docs/ecosystem.md", encoding: "UTF-8")
documentation.scan(/^```ruby\n(.*?)^```/m) { |code,| eval(code.sub("build/ringlet.so", EXTENSION), TOPLEVEL_BINDING) }
ActiveRecord::Migration.verbose = false
connect("app.db")
items = create_models("Item", <<~SQL) { attribute :details, :json }
  id UUID PRIMARY KEY ON CONFLICT ABORT, name VARCHAR(20) NOT NULL, price DECIMAL(10,2), weight REAL,
  active BOOLEAN DEFAULT 1, stock INTEGER, day DATE, opens TIME, details JSON, photo BLOB,
  lock_version INTEGER NOT NULL DEFAULT 0, created_at DATETIME(6) NOT NULL, updated_at DATETIME NOT NULL
SQL
test_values(items)
test_cql_types
test_writes(items)
test_composite_key
test_example
test_migrations
connect("app.db")
compare(items) { |m| list(m.order(:id)) }
test_database_tasks
exit(!$failed)
