# Uses ActiveRecord's migrations, associations and transactions on app.db, and knows nothing of Ringlet.
require "active_record"
require "fileutils"

ActiveRecord::Base.establish_connection(adapter: "sqlite3", database: "app.db", timeout: 5000)
ActiveRecord::Migration.verbose = false

FileUtils.mkdir_p("migrate")
File.write("migrate/1_create_shop.rb", <<~RUBY)
  class CreateShop < ActiveRecord::Migration[6.1]
    def change
      create_table(:customers) { |t| t.string :email, index: { unique: true } }
      create_table(:orders) { |t| t.references :customer, foreign_key: true; t.string :name; t.timestamps }
    end
  end
RUBY
File.write("migrate/2_rebuild_orders.rb", <<~RUBY)
  class RebuildOrders < ActiveRecord::Migration[6.1]
    def change
      rename_column :orders, :name, :item
      change_column_null :orders, :item, false
    end
  end
RUBY
ActiveRecord::Migrator.migrations_paths = ["migrate"]
migrations = ActiveRecord::Base.connection.migration_context
[2, 0, 2].each { |version| migrations.migrate(version) }

class Customer < ActiveRecord::Base
  has_many :orders, dependent: :destroy
end

class Order < ActiveRecord::Base
  belongs_to :customer
end

Customer.transaction do
  Customer.create!(email: "ada").orders.create!(item: "teapot")
  Customer.transaction(requires_new: true) do
    Customer.destroy_all
    raise ActiveRecord::Rollback
  end
end
migrations.rollback
migrations.migrate

[Customer.new(email: "ada"), Order.new(customer_id: 99, item: "cup")].each do |invalid|
  invalid.save!
rescue ActiveRecord::StatementInvalid => error
  p error.class
end
p Customer.joins(:orders).pluck(:email, :item)
ActiveRecord::SchemaDumper.dump
