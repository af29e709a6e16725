# For outages.py: each job records its number.
require "sidekiq"

class Record
  include Sidekiq::Worker

  def perform(number)
    Sidekiq.redis { |redis| redis.hset("done", number, 1) }
  end
end
