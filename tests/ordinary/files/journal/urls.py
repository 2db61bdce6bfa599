import numbered_files
from django.contrib import admin
from django.contrib.auth.views import LoginView
from django.urls import path
from entries import views

urlpatterns = [
    path("", views.index),
    path("accounts/login/", LoginView.as_view()),
    path("admin/", admin.site.urls),
    path("banner", views.banner),
    path("photos", views.add_photo),
    path("rows", views.rows),
    path("rows/<int:number>", views.insert),
    path("jobs/<int:number>", views.enqueue),
    path("files/<int:number>", numbered_files.file),
]
