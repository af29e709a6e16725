"""Real clusters that grow, shrink and merge their groups under load while nodes are killed; their backups and their recovery."""
