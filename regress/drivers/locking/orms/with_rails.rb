require "rails"
require "active_record/railtie"

class Shop < Rails::Application
  config.eager_load = false
  config.logger = Logger.new(nil)
  config.secret_key_base = "unused"
end
ENV["DATABASE_URL"] = "postgresql:///#{ENV["PGDATABASE"]}"
Shop.initialize!

class Wallet < ActiveRecord::Base
  self.table_name = "wallet"
end

LOCK = "SELECT fence.fence_lock('wallets', 7)"

def increment(clears)
  Wallet.transaction do
    Wallet.find(7)
    puts "read"
    gets
    Wallet.connection.exec_query(LOCK)
    ActiveRecord::Base.connection.clear_query_cache if clears
    wallet = Wallet.find(7)
    wallet.update!(cents: wallet.cents + 1)
  end
end

def lock_twice(method)
  2.times { Wallet.transaction { Wallet.connection.public_send(method, LOCK) } }
end

$stdout.sync = true
while (order = gets&.chomp)
  # Rails wraps each request and each job like this, which turns the query cache on.
  Rails.application.executor.wrap do
    %w[keep clear].include?(order) ? increment(order == "clear") : lock_twice(order)
  end
  puts "committed"
end
