# A steady load for queues.py: each job counts itself, and enqueues the next one.
require "sidekiq"

class Relay
  include Sidekiq::Worker

  def perform
    Sidekiq.redis { |redis| redis.incr("done") }
    Relay.perform_async
  end
end

Sidekiq.configure_server do |config|
  config.logger.level = Logger::ERROR
  config.on(:startup) { 40.times { Relay.perform_async } }
end
