module bellwether.dev/clients/go

go 1.22
