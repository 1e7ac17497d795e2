module example.com/robfig-cron

go 1.27.0

require (
	bellwether.dev/clients/go v0.7.0
	github.com/robfig/cron/v3 v3.0.1
)

// Leave this out in your own program.
replace bellwether.dev/clients/go => ../../../clients/go
